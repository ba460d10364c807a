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
  if (pem === undefined) throw new QuorateError('server-response', 'the server sent no certificate, or no authority');
  return new X509Certificate(pem);
};

function judgeLeaf(leaf: X509Certificate, authority: X509Certificate, domain: string): readonly Finding[] {
  const now = Date.now();
  const faults: Finding[] = [];
  if (leaf.checkHost(domain) === undefined) faults.push(fault('certificate', `it is not for ${domain}`));
  if (!leaf.checkIssued(authority) || !leaf.verify(authority.publicKey)) {
    faults.push(fault('certificate', 'the authority that came with it has not signed it'));
  }
  if (leaf.validFromDate.getTime() > now || leaf.validToDate.getTime() < now) {
    const text = `it is valid from ${leaf.validFromDate.toISOString()} to ${leaf.validToDate.toISOString()}`;
    faults.push(fault('certificate', text, 'Compare the clocks of this machine and of the server.'));
  }
  return faults.length > 0 ? faults : [ok('certificate', `the server issued one for ${domain}, valid now`)];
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
    const text = `${mount} signs with another one than the file says: ${String(name)}`;
    return [fault('authority', text, 'quorate access setup compares them.')];
  }
  const left = (live.validToDate.getTime() - Date.now()) / 1000;
  const until = `it ends in ${showDuration(left)}`;
  if (left < ttl) {
    return [
      fault('authority', `${until}, and certificates of ${showDuration(ttl)} are refused`, 'Renew the authority.'),
    ];
  }
  return [left < SOON ? warning('authority', until, 'Renew the authority.') : ok('authority', String(name))];
}

function judgeEnd({ state, facts, left }: Revocation): Finding {
  const [{ revoked } = { revoked: undefined }] = facts['certificates'] as readonly { readonly revoked?: unknown }[];
  if (revoked === true) return ok('end', 'the certificate is revoked, and the server shows it as revoked');
  if (state === 'expires') {
    const text = `this login may not revoke certificates: it ends by itself within ${showDuration(SHORT)}`;
    return warning('end', text, 'The login needs update on revoke-with-key of the engine.');
  }
  return fault('end', left.join(' ') || 'the certificate was not revoked');
}
