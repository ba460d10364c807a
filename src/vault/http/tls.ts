import { X509Certificate } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import {
  checkServerIdentity,
  connect,
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
  type SecureContextOptions,
  type TLSSocket,
} from 'node:tls';
import { type ServerAddress, isIpAddress } from './address.ts';
import { getVaultEnvVariableName } from '../cluster/detect-vault-or-bao-cli.ts';
import { loadDefaultCaCertificates, clearNodeDefaultCas } from '../../core/trusted-cas.ts';
import { QuorateError } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { extractCertificates, readCertificates } from '../../core/certificates.ts';
import { readFileWithLimit, readSecretFile } from '../../core/files/files.ts';
import { tryConvertToUtf8 } from '../../core/text-encoding.ts';
import type { PeerSettings } from '../cluster/peer-settings.ts';
import { createTlsError } from './tls-errors.ts';

/** What a TLS connection to one peer is made with. */
export interface PeerTlsConfig {
  readonly context: SecureContext;
  /** The name or address that the certificate must be for. */
  readonly expected: string;
  /** A pod's DNS names, each of which is as good as `expected`. */
  readonly podNames: readonly string[];
  /** Lower-case hexadecimal. */
  readonly pin: string | undefined;
  /** False when the pin stands in for authority, name and dates. */
  readonly checkAuthority: boolean;
}

const MAX_PEM_BYTES = 4 << 20;

/**
 * Reads the files that `settings` names.
 * @throws QuorateError `file-missing`, `file-mode` (the client's key), `file-invalid` (no certificate, no usable
 * key), `usage` (a pin that is none, a certificate without its key).
 */
export async function loadPeerTlsConfig(settings: PeerSettings, address: ServerAddress): Promise<PeerTlsConfig> {
  const pin = settings.pin === undefined ? undefined : parseCertificatePin(settings.pin);
  const ca = await readConfiguredCas(settings);
  return {
    // A pin alone needs no authority at all.
    context: await secureContext(settings, ca ?? (pin === undefined ? undefined : [])),
    expected: settings.serverName ?? address.host,
    podNames: settings.serverName === undefined ? (settings.pod?.dnsNames ?? []) : [],
    pin,
    checkAuthority: pin === undefined || ca !== undefined,
  };
}

/** Trusts the machine's CAs for an https proxy, and the peer's, as `vault` does. The proxy gets no client certificate. */
export async function loadProxyTlsContext(settings: PeerSettings): Promise<SecureContext> {
  const { name, address } = settings;
  return secureContext({ name, address }, [
    ...loadDefaultCaCertificates(),
    ...((await readConfiguredCas(settings)) ?? []),
  ]);
}

/** Returns the CAs against which a peer is verified, in PEM: none where a pin stands in for them. */
export async function readTrustedCas(settings: PeerSettings): Promise<readonly string[]> {
  return (await readConfiguredCas(settings)) ?? (settings.pin === undefined ? loadDefaultCaCertificates() : []);
}

async function readConfiguredCas({ ca, authorities }: PeerSettings): Promise<readonly string[] | undefined> {
  if (ca !== undefined) return readAuthorities(ca);
  return authorities === undefined
    ? undefined
    : parseValidCertificates(Buffer.from(authorities), 'the supplied CA bundle');
}

/**
 * Starts a TLS connection. The caller waits for `secureConnect` and then calls `refusal` before it sends a byte.
 * Node judges the certificate, and does not end the connection itself: what it refuses could then not be looked at.
 * NODE_TLS_REJECT_UNAUTHORIZED means nothing here.
 * @param tunnel a connection to the peer through a proxy or kubectl.
 */
export function openTlsConnection(address: ServerAddress, identity: PeerTlsConfig, tunnel?: Socket): TLSSocket {
  const { expected } = identity;
  return connect({
    host: address.host,
    port: address.port,
    socket: tunnel,
    secureContext: identity.context,
    rejectUnauthorized: false,
    checkServerIdentity: (_host: string, certificate: PeerCertificate) =>
      findPodNameInCertificate(identity, certificate) === undefined
        ? checkServerIdentity(expected, certificate)
        : undefined,
    ALPNProtocols: ['http/1.1'],
    ...(isIpAddress(expected) ? {} : { servername: expected }),
  });
}

/** Returns the first of a pod's DNS names for which a certificate is valid. */
export function findPodNameInCertificate(
  { podNames }: PeerTlsConfig,
  certificate: PeerCertificate,
): string | undefined {
  // Node rejects a wildcard before a single label. Go accepts it, and the charts' guides use *.vault-internal.
  const listed = (certificate.subjectaltname ?? '').split(', ');
  return podNames.find(
    (name) =>
      checkServerIdentity(name, certificate) === undefined || listed.includes(`DNS:${name.replace(/^[^.]+\./, '*.')}`),
  );
}

/** SHA-256 of the leaf certificate that the other side of `socket` showed, in hexadecimal. */
export function getLeafFingerprint(socket: TLSSocket): string | undefined {
  const certificate = socket.getPeerX509Certificate();
  return certificate?.fingerprint256.replaceAll(':', '').toLowerCase();
}

/** Why a connection that was made must not be used, or undefined when it may. */
export function findTlsVerificationError(
  name: string,
  socket: TLSSocket,
  identity: PeerTlsConfig,
  isPod = false,
): QuorateError | undefined {
  // Node's code for it, which its types take for an error.
  if (identity.checkAuthority && !socket.authorized)
    return createTlsError(name, String(socket.authorizationError), socket.getPeerX509Certificate(), isPod);
  if (identity.pin === undefined || getLeafFingerprint(socket) === identity.pin) return undefined;
  return new QuorateError('server-identity', `${name} has a certificate that does not match the pin`, {
    hint: "If the certificate was renewed, confirm the new fingerprint with the server's operator, and pin it. Otherwise suspect a man-in-the-middle.",
  });
}

/** A pin as 64 lower-case hexadecimal digits. @throws QuorateError `usage`. */
export function parseCertificatePin(text: string): string {
  const digits = text
    .trim()
    .replace(/^sha256:/i, '')
    .replaceAll(':', '')
    .toLowerCase();
  if (!/^[0-9a-f]{64}$/.test(digits)) {
    throw new QuorateError('usage', "a peer's certificate pin is not a SHA-256 fingerprint", {
      hint: 'To get the fingerprint, run: openssl x509 -in peer.pem -noout -fingerprint -sha256',
    });
  }
  return digits;
}

/** All certificates of a file, or of the files in a folder (those without a certificate are passed over), in PEM. */
async function readAuthorities(path: string): Promise<readonly string[]> {
  const certificates: string[] = [];
  for (const file of filesAt(path)) {
    const bytes = await readFileWithLimit(file, MAX_PEM_BYTES);
    certificates.push(...parseValidCertificates(bytes, file));
  }
  if (certificates.length === 0) throw new QuorateError('file-invalid', `${path} contains no certificate`);
  return certificates;
}

function parseValidCertificates(bytes: Uint8Array, place: string): readonly string[] {
  const found = extractCertificates(bytes);
  if (found.every(isCertificate)) return found;
  throw new QuorateError('file-invalid', `${place} contains an invalid certificate`);
}

/** `path` itself, or the files in it where it is a folder. */
function filesAt(path: string): readonly string[] {
  try {
    if (!statSync(path).isDirectory()) return [path];
    return readdirSync(path)
      .sort()
      .map((name) => join(path, name))
      .filter(isFile);
  } catch (error) {
    throw toFileError(path, error);
  }
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

function isCertificate(pem: string): boolean {
  try {
    new X509Certificate(pem);
    return true;
  } catch {
    return false;
  }
}

/** For all peers without a CA, a pin or a client certificate: reading all those authorities takes longer than a request. */
let ordinary: SecureContext | undefined;

async function secureContext(settings: PeerSettings, ca: readonly string[] | undefined): Promise<SecureContext> {
  const { clientCertificate, clientKey, clientIdentity } = settings;
  if ((clientCertificate === undefined) !== (clientKey === undefined)) {
    throw new QuorateError('usage', 'a client certificate and its key must be specified together', {
      hint: `Give both client-certificate and client-key (${getVaultEnvVariableName('CLIENT_CERT')} and ${getVaultEnvVariableName('CLIENT_KEY')}), or neither.`,
    });
  }
  clearNodeDefaultCas();
  const make = (own: SecureContextOptions = {}): SecureContext =>
    createSecureContext({
      minVersion: 'TLSv1.2',
      ca: [...(ca ?? loadDefaultCaCertificates())],
      // What is named is trusted, be it the authority that issued the certificate and not the root above it.
      allowPartialTrustChain: true,
      ...own,
    });
  if (clientIdentity !== undefined) {
    return clientIdentity.expose((bytes) => {
      const pem = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
      return make({ cert: pem, key: pem });
    });
  }
  if (clientCertificate === undefined || clientKey === undefined) {
    return ca === undefined ? (ordinary ??= make()) : make();
  }
  const certificate = await readCertificates(clientCertificate);
  const key = await readSecretFile(clientKey, { form: 'bytes' });
  try {
    return key.expose((bytes) => {
      const pem = tryConvertToUtf8(bytes);
      try {
        return make({ cert: certificate, key: Buffer.from(pem.buffer) });
      } finally {
        pem.fill(0);
      }
    });
  } catch {
    throw new QuorateError(
      'file-invalid',
      `${clientCertificate} and ${clientKey} are not a matching certificate and key`,
      {
        hint: 'The client certificate and its key must be PEM files, and the key must not have a passphrase.',
      },
    );
  } finally {
    key.wipe();
  }
}
