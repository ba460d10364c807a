import { execFileSync } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { diffPlanAgainstServer } from '../../../src/ceremony/plan/diff-against-server.ts';
import { Secret } from '../../../src/core/secret.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { QuorumServers } from '../../support/quorum-server.ts';

it('shows whose certificate a plan lets in, and its fingerprint as openssl prints it', async () => {
  const folder = await temporaryFolder();
  const [key, file] = [join(folder, 'erin.key'), join(folder, 'erin.pem')];
  const making = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/O=Example/CN=erin'];
  execFileSync('openssl', ['req', '-x509', ...making, '-keyout', key, '-out', file], { stdio: 'ignore' });
  const printed = execFileSync('openssl', ['x509', '-noout', '-fingerprint', '-sha256', '-in', file]).toString();

  const servers = new QuorumServers();
  const [peer] = servers.peers;
  const data = { token_policies: ['administrators'], certificate: await readFile(file, 'utf8') };
  const session = peer?.session(Secret.fromText(servers.rootToken));
  if (session === undefined) throw new Error('there is no server');
  const findings = await diffPlanAgainstServer(session, [{ action: 'write', path: 'auth/cert/certs/erin', data }]);

  const shown = findings.map(({ message }) => message).join('\n');
  expect(shown).toContain('certificate of O=Example, CN=erin, valid until ');
  expect(shown).not.toContain('not shown');
  expect(shown.replaceAll(/[^0-9A-Z:=]/g, '')).toContain(printed.trim().replace(/^.*=/, ''));
});
