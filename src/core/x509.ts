import { randomBytes, webcrypto } from 'node:crypto';
import { Secret } from './secret.ts';

/** The @peculiar/x509 library, used to create certificates. Parsing and verification use Node. */
export type X509Library = typeof import('@peculiar/x509');

export async function loadX509(): Promise<X509Library> {
  // @peculiar/x509 needs the Reflect metadata API in place before it is loaded.
  await import('reflect-metadata');
  const x509 = await import('@peculiar/x509');
  // Node's WebCrypto differs from the browser's only in its types.
  x509.cryptoProvider.set(webcrypto as unknown as Parameters<typeof x509.cryptoProvider.set>[0]);
  return x509;
}

/**
 * Builds the extension that restricts a CA to `names` and their subdomains. It also excludes all IP addresses, and
 * email addresses and URIs outside `names`.
 */
export async function buildNameConstraints(
  { Extension }: X509Library,
  names: readonly string[],
): Promise<ConstraintsExtension> {
  const [{ AsnConvert }, asn1] = await Promise.all([import('@peculiar/asn1-schema'), import('@peculiar/asn1-x509')]);
  const subtrees = (generalNames: readonly ConstructorParameters<typeof asn1.GeneralName>[0][]) =>
    new asn1.GeneralSubtrees(generalNames.map((one) => new asn1.GeneralSubtree({ base: new asn1.GeneralName(one) })));
  const constraints = new asn1.NameConstraints({
    permittedSubtrees: subtrees([
      ...names.map((dNSName) => ({ dNSName })),
      ...names.map((rfc822Name) => ({ rfc822Name })),
      ...names.map((uniformResourceIdentifier) => ({ uniformResourceIdentifier })),
    ]),
    excludedSubtrees: subtrees([{ iPAddress: '0.0.0.0/0' }, { iPAddress: '::/0' }]),
  });
  return new Extension(asn1.id_ce_nameConstraints, true, AsnConvert.serialize(constraints));
}

type ConstraintsExtension = InstanceType<X509Library['Extension']>;

/** Returns the host names that a certificate's critical name constraints permit. Empty if it has no such extension. */
export async function readPermittedDnsNames(
  certificate: InstanceType<X509Library['X509Certificate']>,
): Promise<readonly string[]> {
  const [{ AsnConvert }, asn1] = await Promise.all([import('@peculiar/asn1-schema'), import('@peculiar/asn1-x509')]);
  const extension = certificate.getExtension(asn1.id_ce_nameConstraints);
  if (extension?.critical !== true) return [];
  const { permittedSubtrees } = AsnConvert.parse(extension.value, asn1.NameConstraints);
  if (permittedSubtrees === undefined) return [];
  return Array.from(permittedSubtrees, ({ base }) => base.dNSName).filter((name) => name !== undefined);
}

/**
 * Generates a 127-bit serial number with 126 random bits. It is positive as an ASN.1 integer, and has no leading zero
 * byte.
 */
export function generateSerialNumber(): string {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return bytes.toString('hex');
}

export function ensureTrailingNewline(pem: string): string {
  return `${pem.trimEnd()}\n`;
}

/** Exports a private key as PKCS #8 PEM. The caller wipes the result. */
export async function exportPrivateKeyPem(key: webcrypto.CryptoKey): Promise<Secret> {
  const der = new Uint8Array(await webcrypto.subtle.exportKey('pkcs8', key));
  try {
    const base64 = Buffer.from(der.buffer).toString('base64').replace(/.{64}/g, '$&\n').trimEnd();
    return Secret.fromText(`-----BEGIN PRIVATE KEY-----\n${base64}\n-----END PRIVATE KEY-----\n`);
  } finally {
    der.fill(0);
  }
}
