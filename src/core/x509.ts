import { randomBytes, webcrypto } from 'node:crypto';
import { Secret } from './secret.ts';

/** Certificates are made by @peculiar/x509; Node reads and checks them itself. */
export type X509Library = typeof import('@peculiar/x509');

export async function loadX509(): Promise<X509Library> {
  // @peculiar/x509 needs the Reflect metadata API in place before it is loaded.
  await import('reflect-metadata');
  const x509 = await import('@peculiar/x509');
  // Node's WebCrypto is the browser's but for the types.
  x509.cryptoProvider.set(webcrypto as unknown as Parameters<typeof x509.cryptoProvider.set>[0]);
  return x509;
}

/**
 * The extension that lets an authority vouch for `names` alone, and for hosts below them: not for an address, which some
 * clients connect to, nor for any other mailbox or URI.
 */
export async function buildNameConstraints(
  { Extension }: X509Library,
  names: readonly string[],
): Promise<ConstraintsExtension> {
  const [{ AsnConvert }, asn1] = await Promise.all([import('@peculiar/asn1-schema'), import('@peculiar/asn1-x509')]);
  const subtrees = (all: readonly ConstructorParameters<typeof asn1.GeneralName>[0][]) =>
    new asn1.GeneralSubtrees(all.map((one) => new asn1.GeneralSubtree({ base: new asn1.GeneralName(one) })));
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

/** The host names that a certificate's critical name constraints permit; none where it has no such extension. */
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

/** 127 random bits: positive as an ASN.1 integer, and never zero. */
export function generateSerialNumber(): string {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return bytes.toString('hex');
}

export function ensureTrailingNewline(pem: string): string {
  return `${pem.trimEnd()}\n`;
}

/** PKCS #8 as PEM; the caller wipes it. */
export async function exportPrivateKeyPem(key: webcrypto.CryptoKey): Promise<Secret> {
  const der = new Uint8Array(await webcrypto.subtle.exportKey('pkcs8', key));
  try {
    const base64 = Buffer.from(der.buffer).toString('base64').replace(/.{64}/g, '$&\n').trimEnd();
    return Secret.fromText(`-----BEGIN PRIVATE KEY-----\n${base64}\n-----END PRIVATE KEY-----\n`);
  } finally {
    der.fill(0);
  }
}
