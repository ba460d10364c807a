// Servers: openbao, vault, vault-1.21
import { expect, it } from 'vitest';
import { sharedHandMade } from '../../support/hand-made.ts';
import { at } from '../../support/http.ts';
import { quorate } from '../../support/quorate.ts';
import { startSshd } from '../../support/sshd.ts';

const shared = sharedHandMade();

it('gives a certificate with which ssh logs in to an sshd that trusts the CA', async () => {
  const { admin, folder, live } = shared();
  await admin('POST', 'sys/mounts/ssh', { type: 'ssh' });
  const ca = await admin('POST', 'ssh/config/ca', { generate_signing_key: true, key_type: 'ed25519' });
  const user = { key_type: 'ca', allow_user_certificates: true, allowed_users: '*', ttl: '5m' };
  await admin('POST', 'ssh/roles/admin', { ...user, default_extensions: { 'permit-pty': '' } });
  const sshd = await startSshd(String(at(ca.body, 'data', 'public_key')));

  for (const setting of ['', ',key-type=ed25519']) {
    const words = [
      'exec',
      '--ssh',
      `admin,principal=${sshd.user}${setting}`,
      '--',
      ...sshd.ssh,
      'echo from the other side',
    ];
    const ended = await quorate(words, { cwd: folder, env: shared().with(live.rootToken) });
    expect([ended.status, ended.stdout], ended.stderr).toEqual([0, 'from the other side\n']);
  }
});
