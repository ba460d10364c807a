import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { getCACertificates } from 'node:tls';
import { HAS_CERTIFICATE_STORE } from './platform/system.ts';

/** The system trust stores of Linux distributions: bundle files, and folders of single certificates. */
const CA_BUNDLE_FILES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/ssl/cert.pem',
];
const CA_FOLDERS = ['/etc/ssl/certs', '/etc/pki/tls/certs'];
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g;

/**
 * Returns the PEM CA certificates to trust when none is configured: the system's (as for `bao` and `vault`), Node's
 * bundled ones, and NODE_EXTRA_CA_CERTS. Callers must pass them to Node explicitly, because the launcher and
 * `clearDefaultCaCertificates` leave Node without defaults.
 */
export function loadDefaultCaCertificates(): readonly string[] {
  const certificates = [
    ...getCACertificates('bundled'),
    ...getCACertificates('extra'),
    ...loadSystemCaCertificates(process.env),
  ];
  // Most certificates appear twice. They are deduplicated by the end of their signature, which is much faster than
  // parsing them.
  return [...new Map(certificates.map((one) => [one.trimEnd().slice(-120).replaceAll(/\s/g, ''), one])).values()];
}

/**
 * Returns the system's CA certificates. SSL_CERT_FILE and SSL_CERT_DIR override the locations, as in OpenSSL and Go.
 * Node's own loader reads every file several times, which takes longer than a whole command.
 */
function loadSystemCaCertificates(env: Readonly<Record<string, string | undefined>>): readonly string[] {
  if (HAS_CERTIFICATE_STORE) return getCACertificates('system');
  const { SSL_CERT_FILE: file = '', SSL_CERT_DIR: folders = '' } = env;
  const bundle =
    (file === '' ? CA_BUNDLE_FILES : [file]).map(readPemCertificates).find((certificates) => certificates.length > 0) ??
    [];
  const certificateFiles = (folders === '' ? CA_FOLDERS : folders.split(':')).flatMap((folder) =>
    listCertificateFiles(folder, bundle.length > 0),
  );
  return [...bundle, ...certificateFiles.flatMap(readPemCertificates)];
}

/**
 * Returns the system's CA bundle file and then NODE_EXTRA_CA_CERTS, if any, for programs that accept one file. Ignores
 * certificate folders.
 */
export function findCaBundleFiles(env: Readonly<Record<string, string | undefined>>): readonly string[] {
  const { SSL_CERT_FILE: file = '', NODE_EXTRA_CA_CERTS: extra = '' } = env;
  const bundle = (file === '' ? CA_BUNDLE_FILES : [file]).find((one) => readPemCertificates(one).length > 0);
  return [bundle ?? '', extra].filter((one) => one !== '');
}

/** @param isBundled whether to skip symbolic links, whose targets are also in the bundle. */
function listCertificateFiles(folder: string, isBundled: boolean): readonly string[] {
  try {
    const entries = readdirSync(folder, { withFileTypes: true });
    return entries.filter((one) => one.isFile() || !isBundled).map(({ name }) => join(folder, name));
  } catch {
    return [];
  }
}

function readPemCertificates(file: string): readonly string[] {
  try {
    return readFileSync(file, 'latin1').match(CERTIFICATE) ?? [];
  } catch {
    return [];
  }
}

/**
 * Empties Node's default CA list. Node parses the whole list for the first TLS context, even if that context has its
 * own CAs, and this takes longer than a request to the server.
 */
export function clearDefaultCaCertificates(): void {
  // Node 22.15 to 22.18 and 24.0 to 24.4 lack this function, so a named import would fail. They are only slower.
  const tls: Partial<typeof import('node:tls')> = process.getBuiltinModule('node:tls');
  tls.setDefaultCACertificates?.([]);
}
