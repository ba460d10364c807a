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
      const text = `it is for ${principals.join(', ') || 'every user'}, and the file says ${role.principals.join(', ')}`;
      faults.push(fault('certificate', text));
    }
    if (authority !== fingerprintOf((await publicKeyOf(session, mount, signal)) ?? '')) {
      faults.push(fault('certificate', `it is signed by ${authority}, which is not the key that ${mount} shows`));
    }
    if (from > Date.now() || until < Date.now()) {
      const text = `it is valid from ${new Date(from).toISOString()} to ${new Date(until).toISOString()}`;
      faults.push(fault('certificate', text, 'Compare the clocks of this machine and of the server.'));
    }
    const good = ok('certificate', `the server signed a key for ${principals.join(', ')}, valid now`);
    return [...(faults.length > 0 ? faults : [good]), ok('end', 'the key of the certificate is deleted')];
  };
  return [...findings, ...(await attempt('issue', examine))];
}

/** Of a public key in a line, as OpenSSH shows it. */
const fingerprintOf = (line: string): string =>
  `SHA256:${createHash('sha256')
    .update(Buffer.from(line.split(' ')[1] ?? '', 'base64'))
    .digest('base64')
    .replace(/=+$/, '')}`;
