import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout } from 'node:timers/promises';
import { ed25519_FROST as frost } from '@noble/curves/ed25519.js';
import { bytesToHex } from '@noble/curves/utils.js';
import { readKeyring } from '../../src/wallet/library/node.ts';
import { quorateHere } from '../support/quorate.ts';
import { PLATFORM_NODE } from '../wallet/programs/driver.ts';
import { type KeyringNode, NORTH_KEYRING } from '../wallet/programs/keyring-node.ts';
import { environment, QUORATE } from './quorate.ts';

/* The platform example with a database of a given size. */

export const FEW_CUSTOMERS = 10;
export const MANY_CUSTOMERS = 100_000;
/** Generating a key takes milliseconds, so the customers' records repeat this many real FROST shares. */
const DISTINCT_KEYS = 100;

/** Fills a database. @returns a function that measures a boot, until the program has opened the last customer's key. */
export async function preparePlatform(
  { folder }: KeyringNode,
  customers: number,
): Promise<() => Promise<{ time: number; memory: number }>> {
  // The examples import the built library, which `npm run bench -- --help` must not need.
  const { CustomerKeys, sealKey } = await import('../../examples/customer-keys.ts');
  const { sendRequest } = await import('../../examples/control-socket.ts');
  const [handover, file, socket] = ['handover.json', `${customers}.db`, 'north.sock'].map((name) =>
    join(folder, name),
  ) as [string, string, string];
  const booted = await quorateHere(['node', 'boot', ...NORTH_KEYRING, '--output', handover], { cwd: folder });
  if (booted.status !== 0) throw new Error(booted.stderr);
  const keyring = readKeyring(handover);
  await rm(handover);

  const keys = Array.from({ length: DISTINCT_KEYS }, () => {
    const dealt = frost.trustedDealer({ min: 2, max: 2 });
    const share = dealt.secretShares[frost.Identifier.fromNumber(1)]!.signingShare;
    return { indexes: { north: 1n, south: 2n }, commitment: dealt.public.commitments.map(bytesToHex), share };
  });
  new CustomerKeys(file, keyring).close();
  const database = new DatabaseSync(file);
  const insert = database.prepare('INSERT INTO customers VALUES (?, ?)');
  database.exec('BEGIN');
  for (let number = 1; number <= customers; number += 1) {
    insert.run(`customer-${number}`, sealKey(keyring, `customer-${number}`, keys[number % DISTINCT_KEYS]!));
  }
  database.exec('COMMIT');
  database.close();

  return async () => {
    const program = [process.execPath, PLATFORM_NODE, 'serve', '--database', file, '--socket', socket];
    const start = performance.now();
    const child = spawn(QUORATE, ['node', 'boot', ...NORTH_KEYRING, '--exec', '--', ...program], {
      cwd: folder,
      env: environment(),
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    let errors = '';
    child.stderr.on('data', (chunk: Buffer) => (errors += chunk.toString()));
    const closed = once(child, 'close');
    try {
      // The socket's file appears just before the program listens.
      const ask = (): Promise<string | undefined> =>
        sendRequest(socket, ['public-key', `customer-${customers}`]).catch((error: unknown) => {
          if ((error as NodeJS.ErrnoException).code !== 'ECONNREFUSED') throw error;
          return undefined;
        });
      let publicKey;
      while (!existsSync(socket) || (publicKey = await ask()) === undefined) {
        if (child.exitCode !== null || child.signalCode !== null) throw new Error(`the node did not start: ${errors}`);
        await setTimeout(1);
      }
      const time = performance.now() - start;
      if (publicKey !== keys[customers % DISTINCT_KEYS]!.commitment[0]) throw new Error('the node opened a wrong key');
      // The program's peak: the kernel resets it when the program replaces quorate.
      const [, kibibytes] = /^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8')) ?? [];
      return { time, memory: (Number(kibibytes) * 1024) / 1e6 };
    } finally {
      child.kill();
      await closed;
    }
  };
}
