import { createHash } from 'node:crypto';
import { fault, type Finding, ok } from '../../core/finding.ts';
import { inspectSshCertificate, signNewKey } from '../../credentials/providers/ssh-certificate.ts';
import { sshResources } from '../engines/resources.ts';
import type { SshEngine } from '../engines/schema.ts';
import { publicKeyOf } from '../engines/ssh-authority.ts';
import { attempt, compare, type ExamineRequest, SHORT } from './request.ts';

type SshRole = SshEngine['roles'][number];

/** A role for SSH certificates: a key is signed as `quorate exec` does it, and the certificate checked. */
export async function examineSsh(
  request: ExamineRequest,
  engine: SshEngine,
  role: SshRole,
): Promise<readonly Finding[]> {
  const { session, run, signal } = request;
  const { mount } = engine;
  const findings = await attempt('setup', () => compare(request, sshResources({ ...engine, roles: [role] })));
  if (signal.aborted) return findings;
  const settings = new Map([
    ['principal', role.principals],
    ['ttl', [`${Math.min(SHORT, role.ttl)}s`]],
  ]);
  const examine = async (): Promise<readonly Finding[]> => {
    const { key, certificate } = await signNewKey(session, { mount, role: role.name, settings }, { signal });
    // Nothing can revoke an SSH certificate: it is of no use without its key.
    key.wipe();
    const { principals, authority, validFrom: from, expiresAt: until } = await inspectSshCertificate(run, certificate);
    const faults: Finding[] = [];
    if (principals.toSorted().join() !== role.principals.toSorted().join()) {
      const text = `the certificate is valid for ${principals.join(', ') || 'every user'}, but the setup file specifies ${role.principals.join(', ')}`;
      faults.push(fault('certificate', text));
    }
    if (authority !== fingerprintOf((await publicKeyOf(session, mount, signal)) ?? '')) {
      faults.push(
        fault('certificate', `the certificate is signed by ${authority}, which is not the CA key of ${mount}`),
      );
    }
    if (from > Date.now() || until < Date.now()) {
      const text = `the certificate is valid only from ${new Date(from).toISOString()} to ${new Date(until).toISOString()}`;
      faults.push(fault('certificate', text, "Compare this machine's clock with the server's."));
    }
    const good = ok('certificate', `the server issued a valid certificate for ${principals.join(', ')}`);
    return [...(faults.length > 0 ? faults : [good]), ok('end', "the test certificate's private key is deleted")];
  };
  return [...findings, ...(await attempt('issue', examine))];
}

/** Of a public key in a line, as OpenSSH shows it. */
const fingerprintOf = (line: string): string =>
  `SHA256:${createHash('sha256')
    .update(Buffer.from(line.split(' ')[1] ?? '', 'base64'))
    .digest('base64')
    .replace(/=+$/, '')}`;
