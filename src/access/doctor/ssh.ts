import { createHash } from 'node:crypto';
import { errorFinding, type Finding, okFinding } from '../../core/diagnostic-finding.ts';
import { inspectSshCertificate, signNewSshKey } from '../../credentials/providers/ssh-certificate.ts';
import { buildSshRoleResources } from '../engines/build-mounts-and-roles.ts';
import type { SshEngineConfig } from '../engines/schema.ts';
import { readSshCaPublicKey } from '../engines/ssh-ca.ts';
import {
  runCheckReportingErrorsAsFindings,
  compareWithSetupFile,
  type AuthRoleDiagnosticsRequest,
  TEST_CREDENTIAL_TTL_SECONDS,
} from './run-role-check.ts';

type SshRole = SshEngineConfig['roles'][number];

/** Checks an SSH role: signs a key as `quorate exec` does and validates the certificate. */
export async function checkSshRole(
  request: AuthRoleDiagnosticsRequest,
  engine: SshEngineConfig,
  role: SshRole,
): Promise<readonly Finding[]> {
  const { session, run, signal } = request;
  const { mount } = engine;
  const findings = await runCheckReportingErrorsAsFindings('setup', () =>
    compareWithSetupFile(request, buildSshRoleResources({ ...engine, roles: [role] })),
  );
  if (signal.aborted) return findings;
  const settings = new Map([
    ['principal', role.principals],
    ['ttl', [`${Math.min(TEST_CREDENTIAL_TTL_SECONDS, role.ttl)}s`]],
  ]);
  const signAndCheck = async (): Promise<readonly Finding[]> => {
    const { key, certificate } = await signNewSshKey(session, { mount, role: role.name, settings }, { signal });
    // SSH certificates cannot be revoked, but this one is useless without its private key.
    key.wipe();
    const { principals, authority, validFrom: from, expiresAt: until } = await inspectSshCertificate(run, certificate);
    const problems: Finding[] = [];
    if (principals.toSorted().join() !== role.principals.toSorted().join()) {
      const text = `the certificate is valid for ${principals.join(', ') || 'every user'}, but the setup file specifies ${role.principals.join(', ')}`;
      problems.push(errorFinding('certificate', text));
    }
    if (authority !== computeSshFingerprint((await readSshCaPublicKey(session, mount, signal)) ?? '')) {
      problems.push(
        errorFinding('certificate', `the certificate is signed by ${authority}, which is not the CA key of ${mount}`),
      );
    }
    if (from > Date.now() || until < Date.now()) {
      const text = `the certificate is valid only from ${new Date(from).toISOString()} to ${new Date(until).toISOString()}`;
      problems.push(errorFinding('certificate', text, "Compare this machine's clock with the server's."));
    }
    const success = okFinding('certificate', `the server issued a valid certificate for ${principals.join(', ')}`);
    return [
      ...(problems.length > 0 ? problems : [success]),
      okFinding('end', "the test certificate's private key is deleted"),
    ];
  };
  return [...findings, ...(await runCheckReportingErrorsAsFindings('issue', signAndCheck))];
}

/** Computes the OpenSSH fingerprint of a public key line. */
const computeSshFingerprint = (line: string): string =>
  `SHA256:${createHash('sha256')
    .update(Buffer.from(line.split(' ')[1] ?? '', 'base64'))
    .digest('base64')
    .replace(/=+$/, '')}`;
