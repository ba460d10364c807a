import { X509Certificate } from 'node:crypto';
import { dirname, resolve } from 'node:path';
import { extractCertificates } from '../../core/certificates.ts';
import { formatDuration } from '../../core/duration.ts';
import { QuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import type { RevocationResult } from '../../credentials/credential.ts';
import { issueCertificate, revokeCertificate } from '../../credentials/providers/pki-certificate.ts';
import { buildPkiResources } from '../engines/build-mounts-and-roles.ts';
import type { PkiEngineConfig } from '../engines/schema.ts';
import { readSignedCertificates } from '../engines/pki-ca.ts';
import {
  runCheckReportingErrorsAsFindings,
  compareWithSetupFile,
  type AuthRoleDiagnosticsRequest,
  TEST_CREDENTIAL_TTL_SECONDS,
} from './run-role-check.ts';

type CertificateRole = PkiEngineConfig['roles'][number];

const REVOKE_TIMEOUT_MS = 15_000;
const CA_EXPIRY_WARNING_SECONDS = 30 * 86_400;

/** Checks a PKI role: issues a certificate as `quorate exec` does, validates it and revokes it. */
export async function checkPkiRole(
  request: AuthRoleDiagnosticsRequest,
  engine: PkiEngineConfig,
  role: CertificateRole,
): Promise<readonly Finding[]> {
  const { session, flavour, signal } = request;
  const { mount } = engine;
  const resources = buildPkiResources({ ...engine, roles: [role] }, flavour);
  const findings = await runCheckReportingErrorsAsFindings('setup', () => compareWithSetupFile(request, resources));
  if (signal.aborted) return findings;

  const [domain = ''] = role.domains;
  const settings = new Map([
    ['common-name', [domain]],
    ['ttl', [`${Math.min(TEST_CREDENTIAL_TTL_SECONDS, role.ttl)}s`]],
  ]);
  const spec = { mount, role: role.name, settings };
  const issueAndCheck = async (): Promise<readonly Finding[]> => {
    // No signal is passed: the certificate can be revoked only after the response has arrived.
    const issued = await issueCertificate(session, spec, {});
    const results: Finding[] = [];
    try {
      const checkCertificates = async (): Promise<readonly Finding[]> => {
        const [leaf, authority] = [parseFirstCertificate(issued.certificate), parseFirstCertificate(issued.chain)];
        return [
          ...checkLeafCertificate(leaf, authority, domain),
          ...(await checkCaCertificate(request, engine, role, authority)),
        ];
      };
      results.push(...(await runCheckReportingErrorsAsFindings('certificate', checkCertificates)));
    } finally {
      results.push(checkRevocation(await revokeCertificate(session, spec, issued, REVOKE_TIMEOUT_MS)));
    }
    return results;
  };
  return [...findings, ...(await runCheckReportingErrorsAsFindings('issue', issueAndCheck))];
}

const parseFirstCertificate = (text: string): X509Certificate => {
  const [pem] = extractCertificates(Buffer.from(text));
  if (pem === undefined)
    throw new QuorateError('server-response', "the server's response lacks the certificate or its CA certificate");
  return new X509Certificate(pem);
};

function checkLeafCertificate(leaf: X509Certificate, authority: X509Certificate, domain: string): readonly Finding[] {
  const now = Date.now();
  const problems: Finding[] = [];
  if (leaf.checkHost(domain) === undefined)
    problems.push(errorFinding('certificate', `the certificate is not valid for ${domain}`));
  if (!leaf.checkIssued(authority) || !leaf.verify(authority.publicKey)) {
    problems.push(errorFinding('certificate', 'the certificate is not signed by the CA that the server returned'));
  }
  if (leaf.validFromDate.getTime() > now || leaf.validToDate.getTime() < now) {
    const text = `the certificate is valid only from ${leaf.validFromDate.toISOString()} to ${leaf.validToDate.toISOString()}`;
    problems.push(errorFinding('certificate', text, "Compare this machine's clock with the server's."));
  }
  return problems.length > 0
    ? problems
    : [okFinding('certificate', `the server issued a valid certificate for ${domain}`)];
}

async function checkCaCertificate(
  { loaded }: AuthRoleDiagnosticsRequest,
  { mount, authority: expectedCa }: PkiEngineConfig,
  { ttl }: CertificateRole,
  caCertificate: X509Certificate,
): Promise<readonly Finding[]> {
  const name = caCertificate.toLegacyObject().subject.CN;
  const file = expectedCa.certificate;
  const signed = file === undefined ? [] : await readSignedCertificates(resolve(dirname(loaded.file), file));
  const isExpectedCa =
    signed.length > 0
      ? signed.some((one) => one.fingerprint256 === caCertificate.fingerprint256)
      : name === expectedCa.name;
  if (!isExpectedCa) {
    const text = `${mount} signs with a different CA than the setup file specifies: ${String(name)}`;
    return [
      errorFinding('authority', text, 'Run quorate access setup to compare the CA on the server with the setup file.'),
    ];
  }
  const remainingSeconds = (caCertificate.validToDate.getTime() - Date.now()) / 1000;
  const expiryText = `the CA certificate expires in ${formatDuration(remainingSeconds)}`;
  if (remainingSeconds < ttl) {
    return [
      errorFinding(
        'authority',
        `${expiryText}, so the server rejects requests for certificates with the role's TTL of ${formatDuration(ttl)}`,
        'Renew the CA certificate.',
      ),
    ];
  }
  return [
    remainingSeconds < CA_EXPIRY_WARNING_SECONDS
      ? warningFinding('authority', expiryText, 'Renew the CA certificate.')
      : okFinding('authority', String(name)),
  ];
}

function checkRevocation({ state, facts, left }: RevocationResult): Finding {
  const [{ revoked } = { revoked: undefined }] = facts['certificates'] as readonly { readonly revoked?: unknown }[];
  if (revoked === true) return okFinding('end', 'the test certificate is revoked, as confirmed by the server');
  if (state === 'expires') {
    const text = `this token may not revoke certificates; the test certificate expires within ${formatDuration(TEST_CREDENTIAL_TTL_SECONDS)}`;
    return warningFinding('end', text, "Grant the token the update capability on the engine's revoke-with-key path.");
  }
  return errorFinding('end', left.join(' ') || 'the certificate was not revoked');
}
