import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { getCACertificates } from 'node:tls';
import { HAS_CERTIFICATE_STORE } from './platform/system.ts';

/** Where Linux distributions keep what the machine trusts: all in one file, and one by one in a folder. */
const BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/ssl/cert.pem',
];
const FOLDERS = ['/etc/ssl/certs', '/etc/pki/tls/certs'];
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g;

/**
 * The certificate authorities, in PEM, that are trusted where none is named: the machine's, as for `bao` and `vault`,
 * those that Node brings, and those that NODE_EXTRA_CA_CERTS adds. Whoever connects and has no other gives these to
 * Node by name, as the launcher and `clearNodeDefaultCas` leave Node no default.
 */
export function loadDefaultCaCertificates(): readonly string[] {
  const all = [
    ...getCACertificates('bundled'),
    ...getCACertificates('extra'),
    ...loadSystemCaCertificates(process.env),
  ];
  // Most come twice, and reading one takes longer than comparing all, by the end of their signatures.
  return [...new Map(all.map((one) => [one.trimEnd().slice(-120).replaceAll(/\s/g, ''), one])).values()];
}

/**
 * What this machine trusts. SSL_CERT_FILE and SSL_CERT_DIR name other places, as for OpenSSL and programs written in Go.
 * (Node's own list of these reads every file several times, which takes longer than a whole command.)
 */
function loadSystemCaCertificates(env: Readonly<Record<string, string | undefined>>): readonly string[] {
  if (HAS_CERTIFICATE_STORE) return getCACertificates('system');
  const { SSL_CERT_FILE: file = '', SSL_CERT_DIR: folders = '' } = env;
  const bundle = (file === '' ? BUNDLES : [file]).map(readPemCertificates).find((found) => found.length > 0) ?? [];
  const single = (folders === '' ? FOLDERS : folders.split(':')).flatMap((folder) =>
    listCertificateFiles(folder, bundle.length > 0),
  );
  return [...bundle, ...single.flatMap(readPemCertificates)];
}

/**
 * The files with what this machine trusts, for programs that take one: the most likely first. A folder of single
 * certificates is none.
 */
export function findCaBundleFiles(env: Readonly<Record<string, string | undefined>>): readonly string[] {
  const { SSL_CERT_FILE: file = '', NODE_EXTRA_CA_CERTS: extra = '' } = env;
  const bundle = (file === '' ? BUNDLES : [file]).find((one) => readPemCertificates(one).length > 0);
  return [bundle ?? '', extra].filter((one) => one !== '');
}

/** @param isBundled whether links, which lead to what is in the bundle too, are left out. */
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
 * Makes Node trust nobody by default. With the first context for TLS Node reads all its default authorities, also
 * where others are given (they would not be trusted there): that takes longer than asking a server does.
 */
export function clearNodeDefaultCas(): void {
  // Node 22.15 to 22.18 and 24.0 to 24.4 cannot, and could import no such name; there it only takes longer.
  const tls: Partial<typeof import('node:tls')> = process.getBuiltinModule('node:tls');
  tls.setDefaultCACertificates?.([]);
}
