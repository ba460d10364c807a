import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { atThisEnd } from './at-end.ts';
import { temporaryFolder } from './cluster.ts';
import { isListening, waitUntil } from './wait.ts';

/** Debian's sshd on loopback, which takes certificates of one authority for the user who runs the tests, and nothing else. */
export interface TestSshd {
  /** Words that log in there and trust its host key. */
  readonly ssh: readonly string[];
  readonly user: string;
}

export async function startSshd(authority: string): Promise<TestSshd> {
  const folder = await temporaryFolder();
  const [port = 0] = await reserveFreePorts(1);
  const { username: user, uid } = userInfo();
  const hostKey = join(folder, 'host');
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', hostKey]);
  await writeFile(join(folder, 'authority.pub'), `${authority.trim()}\n`);
  const config = [
    `ListenAddress 127.0.0.1:${port}`,
    `HostKey ${hostKey}`,
    `TrustedUserCAKeys ${join(folder, 'authority.pub')}`,
    'AuthorizedKeysFile none',
    'PasswordAuthentication no',
    'KbdInteractiveAuthentication no',
    'PermitRootLogin prohibit-password',
    'PidFile none',
    'StrictModes no',
    'UsePAM no',
  ];
  await writeFile(join(folder, 'sshd_config'), config.join('\n'));
  // Debian's service makes it when it starts, and none is started here.
  if (uid === 0) mkdirSync('/run/sshd', { recursive: true, mode: 0o755 });
  // It writes its title over its environment, by which a run that was killed finds what it has left.
  const ended = ['--pdeathsig', 'TERM', '/usr/sbin/sshd', '-D', '-e', '-f', join(folder, 'sshd_config')];
  const server = spawn('setpriv', ended, { stdio: 'ignore' });
  atThisEnd(() => server.kill());
  await waitUntil('sshd answers', () => isListening(port));
  const known = ['-o', 'StrictHostKeyChecking=no', '-o', `UserKnownHostsFile=${join(folder, 'known')}`];
  return { user, ssh: ['ssh', '-F', 'none', '-o', 'BatchMode=yes', ...known, '-p', String(port), `${user}@127.0.0.1`] };
}
