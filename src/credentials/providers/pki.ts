import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions } from '../../vault/cluster/peer.ts';
import { computeLifetimeFromExpiry, type CredentialProvider, type RevocationResult } from '../credential.ts';
import { IdempotencyKey, issueCredentialIdempotently } from '../idempotency.ts';
import type { CredentialProviderContext } from '../credential-provider-context.ts';
import { getRoleSetting, readEnvVarNameSetting, type SecretsEngineRoleRequest } from '../parse-role-option.ts';
import { assertCertificateNotExpired, isInFirstHalfOfValidity } from './certificate-validity.ts';
import {
  commonNameHint,
  isCertificateRevoked,
  issueCertificate,
  type IssuedCertificate,
  parseCertificate,
  revokeCertificate,
} from './pki-certificate.ts';

/** Provides a TLS certificate and its key, in files or variables. @throws QuorateError `usage`. */
export function createPkiCertificateProvider(
  spec: SecretsEngineRoleRequest,
  context: CredentialProviderContext,
): CredentialProvider {
  const { mount, role } = spec;
  const { session } = context.login;
  const form = getRoleSetting(spec, 'as') ?? 'files';
  if (form !== 'files' && form !== 'variables') {
    throw new QuorateError('usage', '--cert takes as=files (default) or as=variables');
  }
  const suffix = form === 'files' ? '_FILE' : '';
  const parts = [
    [readEnvVarNameSetting(spec, 'certificate') ?? `TLS_CERT${suffix}`, 'cert.pem'],
    [readEnvVarNameSetting(spec, 'key') ?? `TLS_KEY${suffix}`, 'key.pem'],
    [readEnvVarNameSetting(spec, 'ca') ?? `TLS_CA${suffix}`, 'ca.pem'],
  ] as const;
  const key = IdempotencyKey.forRole(session, spec, context.idempotencyKey);
  const revoke = (issued: IssuedCertificate): Promise<RevocationResult> =>
    revokeCertificate(session, spec, issued, context.revokeTimeoutMs);

  const issueChecked = async (options: VaultRequestOptions, isFirst: boolean): Promise<IssuedCertificate> => {
    const issued = await issueCertificate(session, spec, options, isFirst ? context.warn : undefined);
    try {
      assertCertificateNotExpired(`${mount}/${role}`, issued.expiresAt);
      // A role may require no name and still set a subject, so check the issued certificate.
      const { subject, subjectAltName } = new X509Certificate(issued.certificate);
      if ([subject, subjectAltName].some(Boolean)) return issued;
      throw new QuorateError('usage', `role ${role} issued a certificate without a subject or alternative name`, {
        hint: commonNameHint(spec),
      });
    } catch (error) {
      await revoke(issued);
      throw error;
    }
  };
  let path: string | undefined;

  return async ({ previous, ...options }) => {
    const folder = form === 'files' ? await context.folder() : undefined;
    path ??= folder?.reserve('tls');
    const reservedPath = path ?? '';
    const issued = await issueCredentialIdempotently<IssuedCertificate>(key, {
      async restore({ certificate, chain, key: pem }) {
        if (previous !== undefined) return undefined;
        if (typeof certificate !== 'string' || typeof chain !== 'string' || typeof pem !== 'string') return undefined;
        const stored = parseCertificate({ certificate, chain, key: pem });
        if (isInFirstHalfOfValidity(stored) && !(await isCertificateRevoked(session, mount, stored.serial, options)))
          return stored;
        stored.key.wipe();
        return undefined;
      },
      claim: () => ({ issue: () => issueChecked(options, previous === undefined) }),
      serialize: ({ certificate, chain, key: secret }) => ({ certificate, chain, key: secret.exposeText() }),
      discard: revoke,
    });
    const pemFiles = {
      'cert.pem': issued.certificate + issued.chain,
      'key.pem': issued.key.exposeText(),
      'ca.pem': issued.chain,
    };
    return {
      kind: 'certificate',
      name: `${mount}/${role}`,
      delivery: folder === undefined ? 'variables' : 'refreshed',
      variables: new Map(
        parts.map(([name, file]) => [name, folder === undefined ? pemFiles[file] : join(reservedPath, file)]),
      ),
      secrets: [pemFiles['key.pem']],
      lifetime: computeLifetimeFromExpiry(issued.expiresAt),
      install: async () => folder?.write(reservedPath, pemFiles),
      check: async (signal) =>
        (await isCertificateRevoked(session, mount, issued.serial, { signal })) ? 'revoked' : 'current',
      async revoke({ isLast }) {
        const [revocation] = await Promise.all([revoke(issued), isLast ? key?.clear() : undefined]);
        return revocation;
      },
    };
  };
}
