import { QuorateError } from '../../core/errors.ts';
import type { SubprocessRunner } from '../../core/programs/run.ts';
import type { Secret } from '../../core/secret.ts';
import type { VaultRequestOptions } from '../../vault/cluster/peer.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import type { VaultRequester } from '../../vault/kv/check-and-set.ts';
import { getRoleSetting, type SecretsEngineRoleRequest } from '../parse-role-option.ts';
import { missingCapabilityHint, secretsEngineError } from './secrets-engine-errors.ts';
import { generateSshKey, SSH_KEY_TYPES } from './ssh-key.ts';
import type { CertificateValidity } from './certificate-validity.ts';

export interface SshCertificateDetails extends CertificateValidity {
  readonly serial: string;
  readonly principals: readonly string[];
  /** The CA's fingerprint, as `ssh-keygen -l` prints it. */
  readonly authority: string;
}

export interface SignedSshKey {
  /** The private key. The caller must wipe it. */
  readonly key: Secret;
  readonly certificate: string;
}

/**
 * Generates a key and has the server sign it. The request is safe to retry: a second certificate would be for the same
 * key.
 * @throws QuorateError `usage`, `server-response`; as `secretsEngineError`.
 */
export async function signNewSshKey(
  session: VaultRequester,
  spec: SecretsEngineRoleRequest,
  options: VaultRequestOptions,
): Promise<SignedSshKey> {
  const type = SSH_KEY_TYPES.find((known) => known === (getRoleSetting(spec, 'key-type') ?? 'ecdsa'));
  if (type === undefined) throw new QuorateError('usage', '--ssh takes key-type=ecdsa (default) or key-type=ed25519');
  const { publicKey, privateKey } = generateSshKey(type);
  const path = `${spec.mount}/sign/${spec.role}`;
  const extensions = spec.settings.get('extension')?.map((name) => [name, ''] as const);
  const body = {
    public_key: publicKey,
    valid_principals: spec.settings.get('principal')?.join(','),
    ttl: getRoleSetting(spec, 'ttl'),
    extensions: extensions === undefined ? undefined : Object.fromEntries(extensions),
  };
  try {
    const response = await session.request('POST', path, body, { ...options, repeatable: true });
    const { signed_key: certificate } = getResponseData(response);
    if (response.status === 200 && typeof certificate === 'string') return { key: privateKey, certificate };
    if (response.status === 200)
      throw new QuorateError('server-response', `the response from ${path} contains no certificate`);
    const hint = response.errors.some((line) => /key of type|public_key failed/.test(line))
      ? `Use a key type that the role allows: --ssh ${spec.role},key-type=${type === 'ecdsa' ? 'ed25519' : 'ecdsa'}`
      : `${missingCapabilityHint(path, 'update')}. Check that the role allows these principals and this ttl.`;
    throw secretsEngineError(spec, `POST ${path}`, response, hint);
  } catch (error) {
    privateKey.wipe();
    throw error;
  }
}

/** Reads a certificate with ssh-keygen. @throws QuorateError `server-response`. */
export async function inspectSshCertificate(
  run: SubprocessRunner,
  certificate: string,
): Promise<SshCertificateDetails> {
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
