import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { readGrpcError, encodeGrpcFrame, buildGrpcTrailers, decodeGrpcFrame } from '../../../src/hsm/kms/grpc.ts';
import { formatPluginLogLine } from '../../../src/hsm/kms/log.ts';
import { decodeKmsWrapperRequest, encodeSetConfigRequest } from '../../../src/hsm/kms/protobuf-messages.ts';
import {
  readBytesField,
  decodeProtobuf,
  MalformedProtobufError,
  encodeProtobuf,
  readNumberField,
  readStringField,
} from '../../../src/core/protobuf.ts';

describe('protobuf messages', () => {
  it('are read as they were written', () => {
    const written = encodeProtobuf([1, 'id'], [2, 300], [3, true], [4, ''], [10, Uint8Array.of(1, 2)]);
    expect(Buffer.from(written).toString('hex')).toBe('0a02696410ac02180152020102');
    const fields = decodeProtobuf(written);
    expect([
      readStringField(fields, 1),
      readNumberField(fields, 2),
      readNumberField(fields, 4),
      readBytesField(fields, 10),
    ]).toEqual(['id', 300, 0, Uint8Array.of(1, 2)]);
  });

  it('carry a configuration', () => {
    const config = { lib: '/lib/p11.so', key_label: 'Schlüssel', empty: '' };
    const { options } = decodeKmsWrapperRequest(encodeSetConfigRequest(config));
    expect(Object.fromEntries(options.config)).toEqual(config);
  });

  it('are refused when they are none, and never read past their end', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        try {
          for (const { value } of decodeProtobuf(bytes))
            if (value instanceof Uint8Array) expect(value.length).toBeLessThan(40);
        } catch (error) {
          expect(error).toBeInstanceOf(MalformedProtobufError);
        }
      }),
    );
  });
});

describe('gRPC', () => {
  it('frames one message, and takes no other', () => {
    expect(decodeGrpcFrame(encodeGrpcFrame(Uint8Array.of(7)))).toEqual(Uint8Array.of(7));
    for (const wrong of [[], [0, 0, 0, 0, 2, 7], [1, 0, 0, 0, 1, 7]]) {
      expect(() => decodeGrpcFrame(Uint8Array.from(wrong))).toThrow(/message/);
    }
  });

  it('brings any text of an error across', () => {
    for (const text of ['no token with label "hsm-a"; 100 % of them', 'Schlüssel fehlt: 鍵 🔑', 'a\nb']) {
      const trailers = buildGrpcTrailers(2, text);
      expect(trailers['grpc-message']).toMatch(/^[ -~]*$/);
      expect(readGrpcError(trailers)?.message).toBe(text);
    }
    expect(readGrpcError(buildGrpcTrailers(0))).toBeUndefined();
  });
});

describe('the log', () => {
  it('is a line that the server takes: JSON, with six digits of a second', () => {
    const line = formatPluginLogLine('warn', 'a "label"\n\u009b2J', {}, new Date('2027-01-02T03:04:05.678Z'));
    expect(JSON.parse(line)).toEqual({
      '@level': 'warn',
      '@message': 'a "label"\n 2J',
      '@timestamp': '2027-01-02T03:04:05.678000Z',
    });
    expect(line.split('\n')).toHaveLength(2);
  });
});
