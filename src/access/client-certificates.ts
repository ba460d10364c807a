import { webcrypto, X509Certificate } from 'node:crypto';
import { mapConcurrent } from '../core/map-concurrent.ts';
import { omitUndefined } from '../core/omit-undefined.ts';
import { isNoResponseError, QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import { loadX509, ensureTrailingNewline, exportPrivateKeyPem } from '../core/x509.ts';
import { apiCall, deletePath, listPath } from '../vault/api/node-vault-commands.ts';
import type { ClusterSession } from '../vault/cluster/peer.ts';
import { toResponseError } from '../vault/responses/errors.ts';
import { type ResponseFields, getResponseData } from '../vault/responses/parse.ts';
import { NEWLY_ISSUED_SECRET_ID_FLAGS } from './idempotent-secret-id.ts';
import type { ApiKey, IssuedApiKey, ApiKeyRequest, AuthRoleSettings, AuthRoleRef } from './secret-ids.ts';
import { CERTIFICATE_URN_PREFIX } from './build-auth-roles-and-policies.ts';
import type { ApiKeyManager } from './api-key-client-interface.ts';

/*
 * API keys that are client certificates. A PKI engine signs them; private keys are generated locally and never sent.
 *
 * The cert auth method does not query the CA for revocations. It uses the CRLs written to `auth/cert/crls` for as long
 * as they exist, even after they expire (OpenBao 2.7.2, Vault 1.14.0). Each revoked certificate therefore gets its own
 * CRL there, signed by its CA, which no newer or older CRL can overwrite.
 */

/** How far servers backdate a certificate, to allow for clock skew. */
const CERTIFICATE_BACKDATE_MS = 30_000;
const DAY_MS = 86_400_000;
const MAX_ISSUE_ATTEMPTS = 3;
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

interface CertificateRoleContext {
  readonly session: ClusterSession;
  readonly at: AuthRoleRef;
  /** Mount path of the signing PKI engine. */
  readonly engine: string;
  /** The PKI role that signs this auth role's keys. */
  readonly signing: string;
  /** The URI SAN that only this role's certificates have. */
  readonly mark: string;
}

/**
 * Creates a client for a cert role's API keys. Returns undefined if the role does not exist, or does not use
 * certificates that quorate issues.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function createClientCertificateManager(
  session: ClusterSession,
  at: AuthRoleRef,
): Promise<ApiKeyManager | undefined> {
  const [method, path] = apiCall('readCertRole', { mount_point: at.mount, role_name: at.role });
  const reply = await session.request(method, path);
  if (reply.status === 404) return undefined;
  if (reply.status !== 200) throw toResponseError('the server', `GET ${path}`, reply);
  const authRole = getResponseData(reply);
  const [engine, signing, mark] = ['allowed_organizational_units', 'token_policies', 'allowed_uri_sans'].map(
    (field) => {
      const list = authRole[field];
      return Array.isArray(list) ? (list[0] as unknown) : undefined;
    },
  );
  if (typeof engine !== 'string' || typeof signing !== 'string' || typeof mark !== 'string') return undefined;
  const signingRole = (await session.read(`${engine}/roles/${signing}`)) as ResponseFields | null;
  if (signingRole === null) return undefined;
  const { token_max_ttl: tokenTtlSeconds, token_bound_cidrs: networks } = authRole;
  const role: AuthRoleSettings = {
    roleId: undefined,
    keyTtlSeconds: Number(signingRole['max_ttl']),
    tokenTtlSeconds: Number(tokenTtlSeconds),
    networks: Array.isArray(networks) ? networks.map(String) : [],
  };
  const context: CertificateRoleContext = { session, at, engine, signing, mark };
  return {
    at,
    role,
    list: async () => (await listCertificateKeys(context)).map(({ key }) => key),
    async issue(buildRequest, { wrap, once }) {
      if (wrap !== undefined || once !== undefined) {
        throw new QuorateError(
          'usage',
          `--${wrap === undefined ? 'idempotency-key' : 'wrap'} applies only to AppRole secret IDs`,
          {
            hint: `Role ${at.role} uses client certificates, whose private keys are never stored on the server.`,
          },
        );
      }
      const request = await buildRequest();
      if (request.networks.length > 0) {
        throw new QuorateError('usage', '--network applies only to AppRole secret IDs', {
          hint: `Role ${at.role} uses client certificates, which cannot be restricted individually. Set the network on the role instead.`,
        });
      }
      return { ...(await issue(context, request)), ...NEWLY_ISSUED_SECRET_ID_FLAGS };
    },
    // A certificate login depends only on the role, which already exists.
    waitForPeers: () => Promise.resolve([]),
    end: (accessor) => revokeCertificateKey(context, accessor),
    login(file) {
      const mount = at.mount === 'cert' ? '' : `mount=${at.mount},`;
      return `cert,${mount}role=${at.role},certificate=${file},key=${file}`;
    },
    limit: () => "the role's maximum TTL applies. To raise it, set certificate-ttl in the setup file",
  };
}

interface CertificateKey {
  readonly key: ApiKey;
  readonly certificate: X509Certificate;
}

async function listCertificateKeys(context: CertificateRoleContext): Promise<readonly CertificateKey[]> {
  const { session, engine } = context;
  const revoked = await listRevokedSerials(context);
  const keys = await mapConcurrent(await session.list(`${engine}/certs`), 8, (serial) =>
    readCertificateKey(context, serial),
  );
  return keys
    .filter((one) => one !== undefined)
    .filter(({ key }) => !revoked.has(key.accessor))
    .sort((one, other) => one.key.created - other.key.created);
}

/** Reads a certificate. Returns undefined if it is missing, has expired or is not a key of the role. */
async function readCertificateKey(
  { session, engine, mark }: CertificateRoleContext,
  serial: string,
): Promise<CertificateKey | undefined> {
  const data = (await session.read(`${engine}/cert/${serial}`)) as ResponseFields | null;
  if (data === null) return undefined;
  const certificate = new X509Certificate(String(data['certificate']));
  const { UID: holder } = certificate.toLegacyObject().subject as ResponseFields;
  const uris = (certificate.subjectAltName ?? '').split(', ').map((one) => one.replace(/^URI:/, ''));
  const expires = certificate.validToDate.getTime();
  if (!uris.includes(mark) || expires < Date.now()) return undefined;
  const created = certificate.validFromDate.getTime() + CERTIFICATE_BACKDATE_MS;
  const readUriValue = (field: string): string | undefined =>
    uris
      .find((one) => one.startsWith(`${CERTIFICATE_URN_PREFIX}${field}:`))
      ?.slice(CERTIFICATE_URN_PREFIX.length + field.length + 1);
  const overlapEnds = Date.parse(readUriValue('overlap-ends') ?? '');
  const key = {
    accessor: normalizeSerial(certificate.serialNumber),
    holder: typeof holder === 'string' ? holder.replaceAll(/\p{C}+/gu, ' ').slice(0, 100) : undefined,
    // Audit logs show the serial number in decimal.
    id: toDecimalSerial(certificate.serialNumber),
    created,
    expires,
    ttl: Math.round((expires - created) / 1000),
    networks: [],
    replaces: readUriValue('replaces'),
    overlapEnds: Number.isNaN(overlapEnds) ? undefined : overlapEnds,
    used: undefined,
  };
  return { key, certificate };
}

const normalizeSerial = (serial: string): string => serial.replaceAll(':', '').toLowerCase();
const withColons = (accessor: string): string => accessor.replaceAll(/..(?!$)/g, '$&:');
const toDecimalSerial = (serial: string): string => BigInt(`0x${normalizeSerial(serial)}`).toString();

/** Maps each serial number that the cert auth method rejects to the name of its CRL. */
async function listRevokedSerials({
  session,
  at,
  signing,
}: CertificateRoleContext): Promise<ReadonlyMap<string, string>> {
  const names = await session.list(listPath('listCertCrls', { mount_point: at.mount }));
  const roleCrls = names.filter((name) => name.startsWith(`${signing}-`));
  return new Map(roleCrls.map((name) => [name.slice(signing.length + 1).replace(/-.*/, ''), name]));
}

async function issue(context: CertificateRoleContext, { holder, ttl, replaces }: ApiKeyRequest): Promise<IssuedApiKey> {
  const { session, at, engine, signing, mark } = context;
  const x509 = await loadX509();
  const path = `${engine}/sign/${signing}`;
  const rotationUris =
    replaces === undefined
      ? []
      : [
          `${CERTIFICATE_URN_PREFIX}replaces:${replaces.accessor}`,
          `${CERTIFICATE_URN_PREFIX}overlap-ends:${new Date(replaces.until).toISOString()}`,
        ];
  let failure: QuorateError | undefined;
  for (let attempt = 1; attempt <= MAX_ISSUE_ATTEMPTS; attempt += 1) {
    // Use a new key pair for each attempt, so that a certificate whose response was lost is unusable.
    const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
    const csr = await x509.Pkcs10CertificateRequestGenerator.create({ keys, signingAlgorithm: ALGORITHM });
    const body = {
      ...{ csr: csr.toString('pem'), format: 'pem', common_name: at.role, exclude_cn_from_sans: true },
      ...{ user_ids: [holder], uri_sans: [mark, ...rotationUris], ...omitUndefined({ ttl }) },
    };
    try {
      const reply = await session.request('POST', path, body);
      if (reply.status === 200) {
        const { certificate: pem, serial_number: serial } = getResponseData(reply);
        const issued = await readCertificateKey(context, String(serial));
        if (issued === undefined)
          throw new QuorateError('server-response', `cannot read back the certificate that ${path} issued`);
        return { ...issued.key, secret: await bundleCertificateAndKey(String(pem), keys.privateKey) };
      }
      failure = toResponseError('the server', `POST ${path}`, reply, ISSUE_FAILURE_HINT);
      // After a 5xx, such as an audit device failure, the certificate may still have been issued.
      if (reply.status < 500) throw failure;
    } catch (error) {
      if (!isNoResponseError(error)) throw error;
      failure = new QuorateError('outcome-unknown', `no response to POST ${path} after several attempts`, {
        hint: 'No client certificate was issued. Check whether a proxy is closing connections.',
      });
    }
    const publicKey = Buffer.from(await webcrypto.subtle.exportKey('spki', keys.publicKey));
    for (const { key, certificate } of await listCertificateKeys(context)) {
      if (publicKey.equals(certificate.publicKey.export({ type: 'spki', format: 'der' })))
        await revokeCertificateKey(context, key.accessor);
    }
  }
  throw failure ?? new QuorateError('bug', 'no certificate request was sent');
}

const ISSUE_FAILURE_HINT =
  'Check that the role exists and that your token may issue its keys; quorate access setup creates the role and the policy.';

/** Bundles the certificate and private key into one PEM file, which curl, bao and quorate accept as both. */
async function bundleCertificateAndKey(certificate: string, privateKey: webcrypto.CryptoKey): Promise<Secret> {
  const key = await exportPrivateKeyPem(privateKey);
  const bundle = key.expose((bytes) => Buffer.concat([Buffer.from(ensureTrailingNewline(certificate)), bytes]));
  try {
    return new Secret(bundle);
  } finally {
    bundle.fill(0);
    key.wipe();
  }
}

async function revokeCertificateKey(context: CertificateRoleContext, accessor: string): Promise<boolean> {
  const { session, at, engine, signing } = context;
  const serial = withColons(accessor);
  const existing = await readCertificateKey(context, serial);
  if (existing === undefined) return false;
  // The CRL's name includes the role, because a file's key administrator may not change other CRLs, and the
  // certificate's expiry in seconds.
  const path = `auth/${at.mount}/crls/${signing}-${accessor}-${Math.ceil((existing.key.expires ?? 0) / 1000)}`;
  const isOnCrl = async (): Promise<boolean> => {
    // The server returns 400 if the CRL does not exist.
    const reply = await session.request('GET', path);
    const { serials } = getResponseData(reply);
    return typeof serials === 'object' && serials !== null && toDecimalSerial(accessor) in serials;
  };
  if (await isOnCrl()) return false;
  const options = { repeatable: true };
  // Revoke at the CA too, for clients that check there. The auth method must reject the certificate even if this fails.
  const caRevocations = await Promise.allSettled([
    session.write(`${engine}/revoke`, { serial_number: serial }, options),
  ]);
  const crlRequest = {
    ...{ crl_number: 1, delta_crl_base_number: -1, next_update: '72h', format: 'pem' },
    revoked_certs: [{ serial_number: serial, revocation_time: new Date().toISOString() }],
  };
  const signed = await session.write(`${engine}/issuer/default/sign-revocation-list`, crlRequest, options);
  await session.write(path, { crl: (signed as ResponseFields | null)?.['crl'] }, options);
  if (!(await isOnCrl())) {
    throw new QuorateError(
      'lease-unrevoked',
      `certificate ${accessor} was revoked, but the cert auth method still accepts it`,
      {
        hint: "Run the command again. Until then, the certificate can still log in from the role's networks.",
      },
    );
  }
  for (const result of caRevocations) if (result.status === 'rejected') throw result.reason;
  for (const crlName of (await listRevokedSerials(context)).values()) {
    const expiresAt = Number(crlName.replace(/.*-/, '')) * 1000;
    const crlPath = deletePath('deleteCertCrl', { mount_point: at.mount, name: crlName });
    if (expiresAt < Date.now() - DAY_MS) await session.delete(crlPath, options);
  }
  return true;
}
