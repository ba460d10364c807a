import { X509Certificate } from 'node:crypto';
import { dirname, resolve } from 'node:path';
import { certificatesIn } from '../../core/certificates.ts';
import { showDuration } from '../../core/duration.ts';
import { QuorateError } from '../../core/errors.ts';
import { fault, type Finding, ok, warning } from '../../core/finding.ts';
import type { Revocation } from '../../credentials/credential.ts';
import { issueCertificate, revokeCertificate } from '../../credentials/providers/pki-certificate.ts';
import { certificateResources } from '../engines/resources.ts';
import type { CertificateEngine } from '../engines/schema.ts';
import { readSigned } from '../engines/tls-authority.ts';
import { attempt, compare, type ExamineRequest, SHORT } from './request.ts';

type CertificateRole = CertificateEngine['roles'][number];

const REVOKE_TIMEOUT = 15_000;
const SOON = 30 * 86_400;

/** A role for TLS certificates: one is issued as `quorate exec` does it, checked, and revoked. */
export async function examineCertificate(
  request: ExamineRequest,
  engine: CertificateEngine,
  role: CertificateRole,
): Promise<readonly Finding[]> {
  const { session, flavour, signal } = request;
  const { mount } = engine;
  const own = certificateResources({ ...engine, roles: [role] }, flavour);
  const findings = await attempt('setup', () => compare(request, own));
  if (signal.aborted) return findings;

  const [domain = ''] = role.domains;
  const settings = new Map([
    ['common-name', [domain]],
    ['ttl', [`${Math.min(SHORT, role.ttl)}s`]],
  ]);
  const spec = { mount, role: role.name, settings };
  const examine = async (): Promise<readonly Finding[]> => {
    // Without a signal: the certificate can be revoked only once its reply has arrived.
    const issued = await issueCertificate(session, spec, {});
    const found: Finding[] = [];
    try {
      const look = async (): Promise<readonly Finding[]> => {
        const [leaf, authority] = [firstOf(issued.certificate), firstOf(issued.chain)];
        return [...judgeLeaf(leaf, authority, domain), ...(await judgeAuthority(request, engine, role, authority))];
      };
      found.push(...(await attempt('certificate', look)));
    } finally {
      found.push(judgeEnd(await revokeCertificate(session, spec, issued, REVOKE_TIMEOUT)));
    }
    return found;
  };
  return [...findings, ...(await attempt('issue', examine))];
}

const firstOf = (text: string): X509Certificate => {
  const [pem] = certificatesIn(Buffer.from(text));
  if (pem === undefined)
    throw new QuorateError('server-response', "the server's response lacks the certificate or its CA certificate");
  return new X509Certificate(pem);
};

function judgeLeaf(leaf: X509Certificate, authority: X509Certificate, domain: string): readonly Finding[] {
  const now = Date.now();
  const faults: Finding[] = [];
  if (leaf.checkHost(domain) === undefined)
    faults.push(fault('certificate', `the certificate is not valid for ${domain}`));
  if (!leaf.checkIssued(authority) || !leaf.verify(authority.publicKey)) {
    faults.push(fault('certificate', 'the certificate is not signed by the CA that the server returned'));
  }
  if (leaf.validFromDate.getTime() > now || leaf.validToDate.getTime() < now) {
    const text = `the certificate is valid only from ${leaf.validFromDate.toISOString()} to ${leaf.validToDate.toISOString()}`;
    faults.push(fault('certificate', text, "Compare this machine's clock with the server's."));
  }
  return faults.length > 0 ? faults : [ok('certificate', `the server issued a valid certificate for ${domain}`)];
}

async function judgeAuthority(
  { loaded }: ExamineRequest,
  { mount, authority: wanted }: CertificateEngine,
  { ttl }: CertificateRole,
  live: X509Certificate,
): Promise<readonly Finding[]> {
  const name = live.toLegacyObject().subject.CN;
  const file = wanted.certificate;
  const signed = file === undefined ? [] : await readSigned(resolve(dirname(loaded.file), file));
  const isOwn =
    signed.length > 0 ? signed.some((one) => one.fingerprint256 === live.fingerprint256) : name === wanted.name;
  if (!isOwn) {
    const text = `${mount} signs with a different CA than the setup file specifies: ${String(name)}`;
    return [fault('authority', text, 'Run quorate access setup to compare them.')];
  }
  const left = (live.validToDate.getTime() - Date.now()) / 1000;
  const until = `the CA certificate expires in ${showDuration(left)}`;
  if (left < ttl) {
    return [
      fault(
        'authority',
        `${until}, so requests with a TTL of ${showDuration(ttl)} are rejected`,
        'Renew the CA certificate.',
      ),
    ];
  }
  return [left < SOON ? warning('authority', until, 'Renew the CA certificate.') : ok('authority', String(name))];
}

function judgeEnd({ state, facts, left }: Revocation): Finding {
  const [{ revoked } = { revoked: undefined }] = facts['certificates'] as readonly { readonly revoked?: unknown }[];
  if (revoked === true) return ok('end', 'the test certificate is revoked, as confirmed by the server');
  if (state === 'expires') {
    const text = `this token may not revoke certificates; the test certificate expires within ${showDuration(SHORT)}`;
    return warning('end', text, "Grant the token the update capability on the engine's revoke-with-key path.");
  }
  return fault('end', left.join(' ') || 'the certificate was not revoked');
}
