import { webcrypto } from 'node:crypto';
import { loadX509, ensureTrailingNewline, exportPrivateKeyPem, generateSerialNumber } from '../../core/x509.ts';
import type { PemKeyPair } from '../connection-probes.ts';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
/** Applies before and after now, so that a proxy with clock skew rejects the certificate only because of its issuer. */
const VALIDITY_MS = 86_400_000;

/** Creates a self-signed client certificate. No CA trusts it, so its key is not a secret. */
export async function createSelfSignedClientCertificate(): Promise<PemKeyPair> {
  const x509 = await loadX509();
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: generateSerialNumber(),
    name: 'CN=quorate-edge-check',
    notBefore: new Date(Date.now() - VALIDITY_MS),
    notAfter: new Date(Date.now() + VALIDITY_MS),
    keys,
    signingAlgorithm: ALGORITHM,
  });
  return {
    cert: ensureTrailingNewline(certificate.toString('pem')),
    key: (await exportPrivateKeyPem(keys.privateKey)).exposeText(),
  };
}
