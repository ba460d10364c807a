import { writeFile } from 'node:fs/promises';
import { loadRehearsalPlan } from '../../src/rehearsal/load-rehearsal-plan.ts';
import { callPeer, type LiveCluster } from '../support/cluster.ts';
import { at, type HttpReply } from '../support/http.ts';
import { leader } from '../support/rotation-faults.ts';
import { waitUntil } from '../support/wait.ts';

export const ROLE_ID = 'ceremony-role-id';
export const ROLE = 'auth/approle/role/ceremony';

export async function asRoot(live: LiveCluster, method: string, path: string, body?: unknown): Promise<HttpReply> {
  return callPeer(live.cluster, await leader(live), method, path, { token: live.rootToken, body });
}

/** Creates the ceremony login of the init template, and returns its `auth` settings. */
export async function createCeremonyLogin(live: LiveCluster, secretIdFile: string): Promise<object> {
  const { init } = await loadRehearsalPlan(undefined);
  for (const { path, data } of init['first-writes']) await asRoot(live, 'POST', path, data);
  await waitUntil('the KV engine is ready', async () => (await asRoot(live, 'GET', 'quorate/config')).status === 200);
  await asRoot(live, 'POST', ROLE, { token_policies: ['ceremony'] });
  await asRoot(live, 'POST', `${ROLE}/role-id`, { role_id: ROLE_ID });
  await writeFile(secretIdFile, await issueSecretId(live), { mode: 0o600 });
  return { 'method': 'approle', 'role-id': ROLE_ID, 'secret-id-file': secretIdFile };
}

export async function issueSecretId(live: LiveCluster, role = ROLE): Promise<string> {
  return String(at((await asRoot(live, 'POST', `${role}/secret-id`, {})).body, 'data', 'secret_id'));
}

/** Returns the token of an AppRole login, or undefined if the server rejects the SecretID. */
export async function logIn(live: LiveCluster, secretId: string, roleId = ROLE_ID): Promise<string | undefined> {
  const body = { role_id: roleId, secret_id: secretId };
  const reply = await callPeer(live.cluster, await leader(live), 'POST', 'auth/approle/login', { body });
  if (reply.status === 400) return undefined;
  if (reply.status !== 200) throw new Error(`the login answered ${reply.status}`);
  return String(at(reply.body, 'auth', 'client_token'));
}
