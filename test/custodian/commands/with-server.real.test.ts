import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { initScriptText } from '../../support/ceremony.ts';
import { freshCluster, temporaryFolder } from '../../support/cluster.ts';
import { createLaptop, CUSTODIAN_PASSPHRASE, type Laptop } from '../../support/custodian-laptop.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { lastRecord, layDesk } from '../../support/desk.ts';
import { PROGRAM, quorate } from '../../support/quorate.ts';
import { OPEN, SEALED, standings } from '../../support/sealed.ts';
import { openTerminal } from '../../support/terminal.ts';
import { asks, typeQuorate, typeShare } from '../../support/typing.ts';

interface Custodian extends Laptop {
  readonly name: string;
  /** The script's entry, as `custodian init` printed it. */
  readonly entry: string;
}

async function prepareCustodian(name: string, desk: string): Promise<Custodian> {
  const laptop = await createLaptop();
  const { stdout } = await laptop.run('custodian', 'init', '--name', name, ...laptop.unlock);
  const file = `${name.toLowerCase()}.asc`;
  await copyFile(join(laptop.folder, file), join(desk, 'keys', file));
  return { ...laptop, name, entry: /^ {2}- name[^]*?SHA256:.*\n/m.exec(stdout)?.[0] ?? '' };
}

it('initialises, unseals and signs with custodian keys, and no gpg on the laptops', async () => {
  const [desk, cluster, crew] = await Promise.all([
    temporaryFolder(),
    freshCluster({ peers: 1 }),
    madeUpCustodians('Erin'),
  ]);
  await mkdir(join(desk, 'keys'));
  const [alice, bo] = [await prepareCustodian('Alice', desk), await prepareCustodian('Bo', desk)];
  const script = initScriptText(crew, { cluster: 'prod', shares: 2, threshold: 2, custodians: undefined });
  await writeFile(join(desk, 'init.yaml'), `${script}custodians:\n${alice.entry}${bo.entry}`);
  await layDesk(desk, {
    prod: { peers: cluster.peers.map(({ name, address }) => ({ name, address })), ca: cluster.caFile },
  });
  const config = join(desk, 'quorate.yaml');
  await writeFile(config, (await readFile(config, 'utf8')).replace(/^( +)peers:/m, '$1roster: roster.yaml\n$1peers:'));

  const room = typeQuorate(['ceremony', 'run', 'init.yaml'], {
    cwd: desk,
    env: { GNUPGHOME: crew[0]?.gnupgHome ?? '' },
  });
  for (const custodian of [alice, bo]) {
    await room.waitFor(asks(`${custodian.name}, where will you decrypt`));
    room.press('down', 'enter');
    await room.waitFor(asks('Proof printed by that command'));
    const issued = join((await lastRecord(desk)).folder, 'issued', `${custodian.name.toLowerCase()}.pgp`);
    const proof = await custodian.run('custodian', 'decrypt', issued, '--proof', ...custodian.unlock);
    expect(proof.stderr).toContain(`Stored ${custodian.name}'s share of prod, generation 1`);
    room.enter(proof.stdout.trim());
  }
  for (const [index, custodian] of [alice, bo].entries()) {
    await custodian.run('custodian', 'paper', '--generation', '1', '--output', 'sheet', ...custodian.unlock);
    const sheet = await readFile(join(custodian.folder, 'sheet'), 'utf8');
    await typeShare(room, `${index + 1} of 2`, [...sheet.matchAll(/^ +\d: (.*)$/gm)].map(([, line]) => line).join(' '));
    await room.waitFor(`accepted from ${custodian.name}`);
  }
  expect((await room.exit).code, room.screen()).toBe(0);

  const { folder: record } = await lastRecord(desk);
  for (const custodian of [alice, bo]) {
    expect(await custodian.run('ceremony', 'sign', record, ...custodian.unlock)).toMatchObject({ status: 0 });
  }
  const signers = await quorate(['custodian', 'check', 'keys/alice.asc', 'keys/bo.asc', '--allowed-signers'], {
    cwd: desk,
  });
  await writeFile(join(desk, 'signers'), signers.stdout);
  const verified = await quorate(
    ['ceremony', 'verify', record, '--allowed-signers', 'signers', '--require', 'custodian'],
    { cwd: desk },
  );
  expect(verified.status, verified.stdout).toBe(0);

  await cluster.restart(0);
  expect(await standings({ cluster })).toEqual([SEALED]);
  const pipeline = `"$@" custodian decrypt | "$@" unseal --share-fd 0 --share-file '${join(bo.folder, 'sheet')}'`;
  const terminal = openTerminal('/bin/sh', ['-c', pipeline, 'sh', process.execPath, ...PROGRAM], {
    cwd: desk,
    env: alice.env,
    columns: 80,
    rows: 24,
  });
  await terminal.waitFor(asks("Passphrase of Alice's custodian key"));
  terminal.enter(CUSTODIAN_PASSPHRASE);
  expect((await terminal.exit).code, terminal.screen()).toBe(0);
  expect(terminal.screen()).toContain("Using Alice's share of prod, generation 1 (live)");
  expect(terminal.raw().toString()).not.toContain('canary');
  expect(await standings({ cluster })).toEqual([OPEN]);
});
