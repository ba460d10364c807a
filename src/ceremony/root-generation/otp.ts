import { randomInt } from 'node:crypto';
import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import type { ServerProduct } from '../../vault/cluster/server-product.ts';

const OTP_ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789';

/**
 * Root token formats: 26 characters on OpenBao 2.7.2, followed in a namespace by `.` and its ID, and 28 on Vault
 * 1.14.0. The OTP has the same length.
 */
const ROOT_TOKEN_PATTERNS: Readonly<Record<ServerProduct | 'recovery', RegExp>> = {
  /** The token of a server in recovery mode. */
  recovery: /^(?:hv)?r\.[A-Za-z0-9]{24}$/,
  openbao: /^s\.[A-Za-z0-9]{24}(\.[A-Za-z0-9]{1,16})?$/,
  vault: /^hvs\.[A-Za-z0-9]{24}$/,
};

/**
 * Generates an alphanumeric OTP of the length that the server requires. It leaves this machine only in the request that
 * starts the attempt, so no other client can decode the token. The caller wipes it.
 */
export function generateOtp(length: number): Secret {
  if (!Number.isInteger(length) || length < 20 || length > 256) {
    throw new QuorateError('server-response', 'the server reported an invalid length for the one-time password (OTP)');
  }
  const bytes = new Uint8Array(length);
  try {
    for (let index = 0; index < length; index += 1)
      bytes[index] = OTP_ALPHABET.charCodeAt(randomInt(OTP_ALPHABET.length));
    return new Secret(bytes);
  } finally {
    bytes.fill(0);
  }
}

/**
 * Decodes the root token, which the server sends as unpadded base64 of token XOR OTP. Avoids `sys/decode-token`, which
 * returns garbage for a wrong OTP (OpenBao 2.7.2). The caller wipes the token.
 * @throws QuorateError `server-response` if the result does not have this product's root token format.
 */
export function decodeRootToken(encoded: string, otp: Secret, flavour: keyof typeof ROOT_TOKEN_PATTERNS): Secret {
  const bytes = new Uint8Array(Buffer.from(encoded, 'base64'));
  try {
    otp.expose((pad) => {
      if (pad.length !== bytes.length) throw undecodableTokenError();
      for (const [index, byte] of pad.entries()) bytes[index] = (bytes[index] ?? 0) ^ byte;
    });
    if (!ROOT_TOKEN_PATTERNS[flavour].test(String.fromCharCode(...bytes))) throw undecodableTokenError();
    return new Secret(bytes);
  } finally {
    bytes.fill(0);
  }
}

function undecodableTokenError(): QuorateError {
  return new QuorateError('server-response', "cannot decode a root token from the server's response", {
    hint: 'A root token was generated, but cannot be read. quorate finds it by its accessor and revokes it.',
  });
}
