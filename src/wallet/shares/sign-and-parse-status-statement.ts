import * as v from 'valibot';
import { QuorateError } from '../../core/errors.ts';
import { type PinnedSigningKey, type NodeSigner, isValidNodeSignature } from './signing.ts';

/** A wallet or node name, which is safe to use in a path, a policy and a line of output. */
export const walletOrNodeNameSchema = v.pipe(
  v.string(),
  v.regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'lowercase letters, digits and dashes'),
);
export function isWalletName(text: string): boolean {
  return v.is(walletOrNodeNameSchema, text);
}

/** Epochs count up from 1. An abandoned number is never reused. */
export const epochSchema = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(2 ** 32 - 1));
/** SHA-256 in lower-case hexadecimal. */
export const statementHashSchema = v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/));
export const timestampSchema = v.pipe(v.string(), v.isoTimestamp());
/** One line that a person typed. */
export const plainText = (length: number): v.GenericSchema<string> =>
  v.pipe(v.string(), v.minLength(1), v.maxLength(length), v.regex(/^[^\p{C}\u2028\u2029]*$/u));
/** The largest share in base64, with room for its salt and tag. */
const MAX_BASE64_CHARACTERS = 6 << 20;
export const base64Schema = v.pipe(v.string(), v.maxLength(MAX_BASE64_CHARACTERS), v.regex(/^[A-Za-z0-9+/]*={0,2}$/));

/** A text signed by a node. The signature covers the format's name and exactly this text. */
export interface SignedNodeStatement {
  readonly node: string;
  readonly text: string;
  /** Base64, 64 bytes. */
  readonly signature: string;
}

export const signedNodeStatementSchema = v.strictObject({
  node: walletOrNodeNameSchema,
  text: v.pipe(v.string(), v.maxLength(1 << 21)),
  signature: base64Schema,
});

/** The format of one kind of statement. Keys are serialised in the schema's order. */
export interface NodeStatementFormat<S extends v.GenericSchema> {
  /** The format's name and version, such as `quorate-share/1`, which the signature also covers. */
  readonly format: string;
  readonly schema: S;
}

/**
 * Returns the canonical text of a statement. Values are strings, integers, lists and maps with keys in the schema's
 * order, so the same statement always has the same bytes.
 */
export function serialiseNodeStatement<S extends v.GenericSchema>(
  statementFormat: NodeStatementFormat<S>,
  value: v.InferOutput<S>,
): string {
  const result = v.safeParse(statementFormat.schema, value);
  if (!result.success) throw new QuorateError('bug', `cannot serialise an invalid ${statementFormat.format} statement`);
  return JSON.stringify(result.output);
}

/**
 * Parses a statement's text. Accepts only the canonical form.
 * @throws QuorateError `statement-invalid`.
 */
export function parseNodeStatement<S extends v.GenericSchema>(
  statementFormat: NodeStatementFormat<S>,
  text: string,
): v.InferOutput<S> {
  const result = v.safeParse(v.pipe(v.string(), v.parseJson(), statementFormat.schema), text);
  if (!result.success || JSON.stringify(result.output) !== text) {
    throw new QuorateError(
      'statement-invalid',
      `the MPC node's signed data is not in the ${statementFormat.format} format`,
      {
        hint: "The node's signed message was modified, is incomplete, or was written by another program. Fetch it again, or find out who can write to the KV store.",
      },
    );
  }
  return result.output;
}

/** Caches parsed statements, because the same ones are evaluated repeatedly. */
const parsedStatements = new WeakMap<SignedNodeStatement, { readonly format: string; readonly value: unknown }>();

/** Like `parseNodeStatement`, for a signed statement. The result is cached, and must not be modified. */
export function parseSignedNodeStatement<S extends v.GenericSchema>(
  statementFormat: NodeStatementFormat<S>,
  signed: SignedNodeStatement,
): v.InferOutput<S> {
  const cached = parsedStatements.get(signed);
  if (cached?.format === statementFormat.format) return cached.value;
  const value = parseNodeStatement(statementFormat, signed.text);
  parsedStatements.set(signed, { format: statementFormat.format, value });
  return value;
}

/** Returns the bytes to sign. The format comes first, so that a signature is invalid for every other format. */
function signedBytes(format: string, text: string): Uint8Array {
  return new TextEncoder().encode(`${format}\n${text}`);
}

export async function signNodeStatement(
  format: string,
  text: string,
  node: string,
  signer: NodeSigner,
): Promise<SignedNodeStatement> {
  const signature = await signer.sign(signedBytes(format, text));
  return { node, text, signature: Buffer.from(signature).toString('base64') };
}

/** Statements are read, merged and evaluated many times: the result for each format and key is cached. */
const signatureResults = new WeakMap<
  SignedNodeStatement,
  { readonly format: string; readonly key: PinnedSigningKey; readonly good: boolean }[]
>();

/** Reports whether the signature is valid for `key`. Returns false if `key` is undefined. */
export function isStatementSignedWithKey(
  format: string,
  signed: SignedNodeStatement,
  key: PinnedSigningKey | undefined,
): boolean {
  if (key === undefined) return false;
  const cached = signatureResults.get(signed) ?? [];
  const cachedResult = cached.find((one) => one.format === format && one.key === key);
  if (cachedResult !== undefined) return cachedResult.good;
  const good = isValidNodeSignature(key, signedBytes(format, signed.text), Buffer.from(signed.signature, 'base64'));
  signatureResults.set(signed, [...cached, { format, key, good }]);
  return good;
}
