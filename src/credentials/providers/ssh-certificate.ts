import { QuorateError } from '../../core/errors.ts';
import type { RunProgram } from '../../core/programs/run.ts';
import type { Secret } from '../../core/secret.ts';
import type { CallOptions } from '../../vault/peer.ts';
import { payloadOf } from '../../vault/responses.ts';
import type { Asker } from '../../vault/versioned.ts';
import { readSetting, type RoleRequest } from '../role-request.ts';
import { capabilityHint, engineRefusal } from './engine-refusal.ts';
import { generateSshKey, SSH_KEY_TYPES } from './ssh-key.ts';
import type { Validity } from './validity.ts';

export interface SshCertificateDetails extends Validity {
  readonly serial: string;
  readonly principals: readonly string[];
  /** The CA's fingerprint, as `ssh-keygen -l` prints it. */
  readonly authority: string;
}

export interface SignedKey {
  /** The caller wipes it. */
  readonly key: Secret;
  readonly certificate: string;
}

/**
 * Generates a key and has the server sign it. The request is repeatable: a second certificate is for the same key.
 * @throws QuorateError `usage`, `server-response`; as `engineRefusal`.
 */
export async function signNewKey(session: Asker, spec: RoleRequest, options: CallOptions): Promise<SignedKey> {
  const type = SSH_KEY_TYPES.find((known) => known === (readSetting(spec, 'key-type') ?? 'ecdsa'));
  if (type === undefined) throw new QuorateError('usage', '--ssh takes key-type=ecdsa (default) or key-type=ed25519');
  const { publicKey, privateKey } = generateSshKey(type);
  const path = `${spec.mount}/sign/${spec.role}`;
  const extensions = spec.settings.get('extension')?.map((name) => [name, ''] as const);
  const body = {
    public_key: publicKey,
    valid_principals: spec.settings.get('principal')?.join(','),
    ttl: readSetting(spec, 'ttl'),
    extensions: extensions === undefined ? undefined : Object.fromEntries(extensions),
  };
  try {
    const reply = await session.request('POST', path, body, { ...options, repeatable: true });
    const { signed_key: certificate } = payloadOf(reply);
    if (reply.status === 200 && typeof certificate === 'string') return { key: privateKey, certificate };
    if (reply.status === 200)
      throw new QuorateError('server-response', `the response from ${path} contains no certificate`);
    const hint = reply.errors.some((line) => /key of type|public_key failed/.test(line))
      ? `Use a key type that the role allows: --ssh ${spec.role},key-type=${type === 'ecdsa' ? 'ed25519' : 'ecdsa'}`
      : `${capabilityHint(path, 'update')}. Check that the role allows these principals and this ttl.`;
    throw engineRefusal(spec, `POST ${path}`, reply, hint);
  } catch (error) {
    privateKey.wipe();
    throw error;
  }
}

/** Reads a certificate with ssh-keygen. @throws QuorateError `server-response`. */
export async function inspectSshCertificate(run: RunProgram, certificate: string): Promise<SshCertificateDetails> {
  const args = ['-L', '-f', '-'];
  const { stdout } = await run({ program: 'ssh-keygen', args, stdin: Buffer.from(certificate), env: { TZ: 'UTC' } });
  const text = Buffer.from(stdout).toString();
  const [, from = '', until = ''] = /Valid: from (\S+) to (\S+)/.exec(text) ?? [];
  const [, serial = ''] = /Serial: (\d+)/.exec(text) ?? [];
  const [, authority = ''] = /Signing CA: \S+ (\S+)/.exec(text) ?? [];
  const [, names = ''] = /Principals: *\n((?: {16}.*\n)*)/.exec(text) ?? [];
  const principals = names.split('\n').flatMap((line) => (line.trim() === '' ? [] : [line.trim()]));
  const [validFrom, expiresAt] = [Date.parse(`${from}Z`), Date.parse(`${until}Z`)];
  if (!Number.isNaN(expiresAt)) return { serial, principals, authority, validFrom, expiresAt };
  throw new QuorateError('server-response', 'the server issued an SSH certificate that never expires', {
    hint: 'Set a ttl on the role.',
  });
}
