import { webcrypto } from 'node:crypto';
import type { Secret } from '../core/secret.ts';
import { loadX509, ensureTrailingNewline, exportPrivateKeyPem, generateSerialNumber } from '../core/x509.ts';

const DAY_MS = 24 * 60 * 60 * 1000;
const LIFETIME_DAYS = 90;
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

export interface PeerCertificate {
  /** The certificate in PEM format. */
  readonly certificate: string;
  /** The private key as PKCS #8 PEM. The caller wipes it. */
  readonly key: Secret;
}

interface Certificates {
  /** The CA certificate in PEM format. The CA's private key is not kept. */
  readonly ca: string;
  readonly peers: readonly PeerCertificate[];
}

/**
 * Generates a CA for one temporary cluster, and issues a server certificate for each of `names`, valid for 127.0.0.1
 * and localhost (ECDSA P-256, 90 days). The CA's private key is a non-exportable WebCrypto key that never leaves this
 * function.
 */
export async function generateClusterCertificates(names: readonly string[]): Promise<Certificates> {
  const x509 = await loadX509();
  const notBefore = new Date(Date.now() - DAY_MS);
  const notAfter = new Date(Date.now() + LIFETIME_DAYS * DAY_MS);

  const caKeys = await webcrypto.subtle.generateKey(ALGORITHM, false, ['sign', 'verify']);
  const ca = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: generateSerialNumber(),
    name: 'CN=quorate rehearsal CA',
    notBefore,
    notAfter,
    keys: caKeys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(caKeys.publicKey),
    ],
  });

  const peers = await Promise.all(
    names.map(async (name): Promise<PeerCertificate> => {
      const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
      const certificate = await x509.X509CertificateGenerator.create({
        serialNumber: generateSerialNumber(),
        subject: `CN=${name}`,
        issuer: ca.subject,
        notBefore,
        notAfter,
        publicKey: keys.publicKey,
        signingKey: caKeys.privateKey,
        signingAlgorithm: ALGORITHM,
        extensions: [
          new x509.BasicConstraintsExtension(false, undefined, true),
          new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
          new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]),
          new x509.SubjectAlternativeNameExtension([
            { type: 'ip', value: '127.0.0.1' },
            { type: 'dns', value: 'localhost' },
          ]),
          await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
          await x509.AuthorityKeyIdentifierExtension.create(caKeys.publicKey),
        ],
      });
      return {
        certificate: ensureTrailingNewline(certificate.toString('pem')),
        key: await exportPrivateKeyPem(keys.privateKey),
      };
    }),
  );
  return { ca: ensureTrailingNewline(ca.toString('pem')), peers };
}
