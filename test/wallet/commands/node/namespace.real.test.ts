// Servers: openbao (the free edition of Vault has no namespaces)
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { omitUndefined } from '../../../../src/core/omit-undefined.ts';
import { callPeer } from '../../../support/cluster.ts';
import { at, type HttpReply } from '../../../support/http.ts';
import { callSeal, type LiveNamespace, makeNamespace, unsealNamespace } from '../../../support/namespaces.ts';
import { errorCode, startQuorate, untilSaid } from '../../../support/quorate.ts';
import { asNode, bootHere, bootWords, handedOver, moveTo, sharedWallet, shareOf } from '../../../support/wallet.ts';

/** The node south lives in a namespace of its cluster, which has a seal of its own; its login is there too. */
const NAMESPACE = 'custody/south';
const shared = sharedWallet();
let namespace: LiveNamespace;

function inNamespace(method: string, path: string, body?: unknown): Promise<HttpReply> {
  const { cluster, rootToken } = namespace;
  const asked = { token: rootToken, namespace: NAMESPACE };
  return callPeer(cluster, 0, method, path, { ...asked, ...omitUndefined({ body }) });
}

/** In place of a quorate.yaml. */
const options = (change: Readonly<Record<string, string | undefined>> = {}): string[] =>
  bootWords(shared(), 'south', { namespace: NAMESPACE, ...change });

const bare = (): string => join(shared().folder, 'bare');
const boot = (args: readonly string[], cwd = bare()): ReturnType<typeof bootHere> => bootHere(args, cwd);
const SHARES = [`1: ${shareOf('south', 1)}`];

beforeAll(async () => {
  const { folder, clusters, describe: write, run, giveSecretId } = shared();
  await mkdir(bare());
  await callSeal(clusters.south, 'custody', 'POST', '', { body: {} });
  namespace = await makeNamespace(clusters.south, NAMESPACE);
  await write({ nodes: { south: { namespace: NAMESPACE } } });
  const setup = await run(['shares', 'setup', 'treasury', '--yes']);
  expect(setup.status, setup.stderr).toBe(0);
  await giveSecretId('north');
  const { body } = await inNamespace('POST', 'auth/approle/role/treasury-south/secret-id', {});
  await writeFile(join(folder, 'south.secret-id'), String(at(body, 'data', 'secret_id')), { mode: 0o600 });
  await moveTo(shared(), 1);
});

describe('a node in a namespace with a seal of its own', () => {
  it('keeps its share there, and nothing outside of it', async () => {
    expect((await inNamespace('GET', 'mpc/data/treasury/envelopes')).status).toBe(200);
    expect((await shared().asRoot('south', 'GET', 'sys/mounts/mpc')).status).toBe(400);
    expect((await shared().asRoot('south', 'GET', 'sys/auth/approle')).status).toBe(400);
    const status = await shared().json(['shares', 'status', 'treasury']);
    expect(status.status, status.stderr).toBe(0);
  });

  it('logs in there, by quorate.yaml as by options', async () => {
    for (const ended of [
      await boot([...asNode(shared().folder, 'south'), '--wait', '0'], shared().folder),
      await boot(options()),
    ]) {
      expect(ended.status, ended.stderr).toBe(0);
      expect(handedOver(ended.handed)).toEqual(SHARES);
    }
  });

  it('reaches nothing by the same login elsewhere', async () => {
    for (const elsewhere of [undefined, 'custody']) {
      const ended = await boot(options({ namespace: elsewhere }));
      expect(errorCode(ended), `${elsewhere ?? 'the root'}: ${ended.stderr}`).toBe('denied');
    }
    // One that is not there.
    const nowhere = await boot(options({ namespace: 'custody/north' }));
    expect(errorCode(nowhere), nowhere.stderr).toBe('server-error');
  });

  it('waits for the seal of the namespace, and for nothing else', async () => {
    await callSeal(namespace, NAMESPACE, 'PUT', '/seal');
    const sealed = await boot(options());
    expect([errorCode(sealed), sealed.status], sealed.stderr).toEqual(['sealed', 3]);
    const show = ['--exec', '--', '/bin/sh', '-c', 'cat <&3'];
    const waiting = startQuorate(['node', 'boot', 'treasury', ...options({ wait: '120' }), ...show], {
      cwd: bare(),
      launcher: true,
    });
    await untilSaid(waiting, 'waiting');
    await unsealNamespace(namespace);
    const ended = await waiting.ended;
    expect(ended.status, ended.stderr).toBe(0);
    expect(handedOver(ended.stdout)).toEqual(SHARES);
  });
});
