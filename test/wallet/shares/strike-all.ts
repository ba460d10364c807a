import { parseArgs } from 'node:util';
import { endAll } from '../../support/at-end.ts';
import { SERVER } from '../../support/server.ts';
import { layWallet, moveTo, NODES } from '../../support/wallet.ts';
import { strikable, STRIKES, type StruckCommand } from './refresh-fault-injection.ts';

/*
 * The second part of `npm run faults:shares`, on the server in QUORATE_TEST_SERVER.
 *
 * Moves a wallet of two nodes on two real clusters from epoch to epoch while every request of every command is struck, one
 * by one. From move to move each request meets the next strike, so 6 moves (the default) play every strike at every
 * request. Exits with 1 as soon as the nodes have no common epoch, or a node retires an epoch too early.
 */

const { values } = parseArgs({ options: { moves: { type: 'string', default: STRIKES.length.toString() } } });

function printCounts(label: string, struck: readonly StruckCommand[]): void {
  const failed = struck.filter(({ status }) => status !== 0 && status !== 3);
  const [requests, failures] = [struck, failed].map(({ length }) => length.toString().padStart(4));
  console.log(`  ${label.padEnd(14)} ${requests} requests struck, ${failures} commands failed and were repeated`);
}

async function main(): Promise<void> {
  const wallet = await layWallet();
  await wallet.run(['shares', 'setup', 'treasury', '--yes']);
  for (const node of NODES) await wallet.giveSecretId(node);
  await moveTo(wallet, 1);
  const struckWallet = await strikable(wallet);
  const all: StruckCommand[] = [];
  for (let count = 0; count < Number(values.moves); count += 1) {
    const struck = await struckWallet.move(count + 2, (_, number) => STRIKES[(number + count) % STRIKES.length]);
    console.error(`${SERVER}, move ${count + 1}: ${struck.length} requests were struck`);
    all.push(...struck);
  }
  console.log(`\nStrikes on ${SERVER}: the nodes always had a common epoch, and every move was completed`);
  for (const [strike, struck] of Map.groupBy(all, (one) => one.strike)) printCounts(strike, struck);
  printCounts('total', all);
  const steps = Map.groupBy(all, ({ command }) => command.split(' ')[0]);
  console.log(`  by step: ${[...steps].map(([step, { length }]) => `${step} ${length}`).join(', ')}`);
}

try {
  await main();
} finally {
  await endAll();
}
