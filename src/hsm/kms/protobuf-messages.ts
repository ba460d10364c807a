import {
  readBytesField,
  decodeProtobuf,
  encodeMapField,
  readMapField,
  encodeProtobuf,
  readNumberField,
  readStringField,
} from '../../core/protobuf.ts';

/*
 * The messages between OpenBao (2.7.2) and a KMS plugin. Unknown fields are ignored and empty ones omitted. OpenBao
 * stores a BlobInfo and returns it later, preserving ciphertext, iv, key_info.key_id and key_info.wrapped_key.
 */

/** The encrypted form of a plaintext, as the server stores it. */
export interface BlobInfo {
  readonly ciphertext: Uint8Array;
  readonly iv: Uint8Array;
  readonly keyId: string;
  readonly wrappedKey: Uint8Array;
}

/** A request to a wrapper. Each method uses only some of these fields. */
interface WrapperRequest {
  readonly wrapperId: string;
  /** The input of Encrypt, as a view of the request. */
  readonly plaintext: Uint8Array;
  /** The input of Decrypt. */
  readonly blob: BlobInfo;
  readonly options: WrapperOptions;
}

interface WrapperOptions {
  /** Additional data to authenticate; OpenBao's seal sends none. */
  readonly aad: Uint8Array;
  /** The seal stanza, without the settings that the server consumes itself. */
  readonly config: ReadonlyMap<string, string>;
  readonly disallowEnvironment: boolean;
}

/**
 * Decodes a request for any method of pb.Wrapper.
 * @throws MalformedProtobufError
 */
export function decodeKmsWrapperRequest(bytes: Uint8Array): WrapperRequest {
  const fields = decodeProtobuf(bytes);
  const field10 = readBytesField(fields, 10);
  const options = decodeProtobuf(readBytesField(fields, 20));
  return {
    wrapperId: readStringField(fields, 1),
    plaintext: field10,
    get blob() {
      return decodeBlobInfo(field10);
    },
    options: {
      aad: readBytesField(options, 20),
      config: readMapField(options, 30),
      disallowEnvironment: readNumberField(options, 90) !== 0,
    },
  };
}

/** @throws MalformedProtobufError */
export function decodeBlobInfo(bytes: Uint8Array): BlobInfo {
  const fields = decodeProtobuf(bytes);
  const key = decodeProtobuf(readBytesField(fields, 5));
  return {
    ciphertext: readBytesField(fields, 1),
    iv: readBytesField(fields, 2),
    keyId: readStringField(key, 3),
    wrappedKey: readBytesField(key, 5),
  };
}

export function encodeBlobInfo({ ciphertext, iv, keyId, wrappedKey }: BlobInfo): Uint8Array {
  return encodeProtobuf([1, ciphertext], [2, iv], [5, encodeProtobuf([3, keyId], [5, wrappedKey])]);
}

/**
 * Encodes the response to SetConfig.
 * @param metadata the configuration details that the server may display.
 */
export function encodeSetConfigResponse(wrapperId: string, metadata: Readonly<Record<string, string>>): Uint8Array {
  return encodeProtobuf([1, wrapperId], [10, encodeProtobuf(...encodeMapField(10, metadata))]);
}

export function encodeSetConfigRequest(config: Readonly<Record<string, string>>): Uint8Array {
  return encodeProtobuf([20, encodeProtobuf(...encodeMapField(30, config))]);
}

/** Encodes the response to Metadata.Get, which lists the settings that hold secrets. */
export function encodeSensitiveFieldsResponse(fields: readonly string[]): Uint8Array {
  return encodeProtobuf(...fields.map((field) => [1, field] as const));
}
