import { execFile } from 'node:child_process';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { RUNBOOK_FILE } from '../../src/recovery-kit/format.ts';
import { WORKING_COPY_FOLDER } from '../../src/recovery-kit/runbook/render.ts';
import { RunbookFollower } from '../../src/rehearsal/disaster/follow-runbook.ts';
import {
  performOperatorTask,
  RESTART_COMMAND,
  withRestartsOnRequest,
} from '../../src/rehearsal/disaster/local-operator.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { madeUpCustodians } from '../support/custodians.ts';
import { sealTo } from '../support/pgp.ts';
import { LAUNCHER } from '../support/quorate.ts';
import { shareFiles } from '../support/sealed.ts';
import { CLI, serverBinary } from '../support/server.ts';

/** Shorter than a test's timeout, so that a waiting loop of the runbook does not outlive its test. */
const COMMAND_TIMEOUT_MS = 100_000;
const exec = promisify(execFile);

interface RunbookOptions {
  readonly kit: string;
  /** The servers on which the operator's tasks are done. Their names must be the peers' names in the kit. */
  readonly cluster: ThrowawayCluster;
  /** A threshold of shares, in hexadecimal. */
  readonly shares: readonly string[];
  /** More of the runbook's variables, such as `SNAPSHOT`. */
  readonly variables?: Readonly<Record<string, string>>;
}

export interface OpenRunbook {
  /** The working copy of the kit. */
  readonly folder: string;
  /** Executes a section's commands and operator tasks, such as `prod/cluster`. Rejects with a failed command's output. */
  follow(section: string): Promise<void>;
  /** Runs a command line in the same shell, in the working copy; `export` lasts. */
  run(command: string): Promise<void>;
  /** Everything that the commands have printed. */
  readonly output: string[];
}

/** Follows the section "Start here" of a kit's runbook on a new machine: an empty home, with quorate and bao or vault. */
export async function openRunbook({ kit, cluster, shares, variables }: RunbookOptions): Promise<OpenRunbook> {
  const home = await temporaryFolder();
  await mkdir(join(home, 'bin'));
  await symlink(LAUNCHER, join(home, 'bin', 'quorate'));
  await symlink(await serverBinary(), join(home, 'bin', CLI));
  const env = {
    PATH: `${join(home, 'bin')}:${process.env['PATH'] ?? ''}`,
    HOME: home,
    QUORATE_NODE: process.execPath,
    KIT: kit,
    SHARES: (await shareFiles(home, shares)).map((word) => word.replace(/^share-/, `${home}/$&`)).join(' '),
    RESTART: RESTART_COMMAND,
    ...variables,
  };
  const output: string[] = [];
  const custodians: { readonly name: string; readonly variables: string }[] = [];
  const follower = new RunbookFollower(await readFile(join(kit, RUNBOOK_FILE), 'utf8'), {
    async run(command, prelude) {
      const options = { cwd: home, env, timeout: COMMAND_TIMEOUT_MS };
      const { stdout, stderr } = await exec('/bin/sh', ['-c', `exec </dev/null\n${prelude}\n${command}`], options);
      output.push(stdout, stderr);
    },
    perform: (task) => performOperatorTask(cluster, task),
    custodians,
  });
  await follower.follow('start');
  return {
    folder: join(home, WORKING_COPY_FOLDER),
    output,
    run: (command) => follower.run(command),
    async follow(section) {
      if (section.endsWith('/stock') && custodians.length === 0) custodians.push(...(await encryptShares(shares)));
      await withRestartsOnRequest(cluster, home, () => follower.follow(section));
    },
  };
}

/** Gives each share to a person with a GnuPG home, encrypted as a server does it. */
async function encryptShares(shares: readonly string[]): Promise<{ name: string; variables: string }[]> {
  const people = await madeUpCustodians(...shares.map((_, index) => `custodian-${index}`));
  return Promise.all(
    people.map(async ({ name, folder, gnupgHome }, index) => {
      const { stdout: key } = await exec('gpg', ['--homedir', gnupgHome, '--export'], { encoding: 'buffer' });
      const file = join(folder, 'share.pgp');
      await writeFile(file, await sealTo(key, shares[index] ?? ''));
      return { name, variables: `GNUPGHOME=${gnupgHome} SHARE_FILE=${file}` };
    }),
  );
}
