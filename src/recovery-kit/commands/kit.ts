import { realpath } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { defineCommand } from '../../cli/command.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import type { Config } from '../../config/config.ts';
import { EXIT, type ExitStatus, QuorateError, rethrowUnexpected } from '../../core/errors.ts';
import { assertPathIsNotFileContent } from '../../core/files/file-errors.ts';
import { formatRelativePath, formatUtcMinute, wrapLines, wrapWithHangingIndent } from '../../core/text-layout.ts';
import type { PeerSealStatuses } from '../runbook/cluster.ts';

const STATUS_TIMEOUT_MS = 5000;

/** `quorate kit`: writes or checks the folder that is kept off site for a recovery. */
export const command = defineCommand({
  arguments: [
    { name: 'DIR', optional: true, description: "the kit's folder (default: readiness.kit in quorate.yaml)" },
  ],
  options: {
    check: { description: 'write nothing; exit with status 5 if the kit is missing, damaged or outdated' },
  },
  examples: [
    { command: 'quorate kit /mnt/offsite/kit', text: 'writes the kit, or updates the kit in that folder' },
    { command: 'quorate kit --check', text: 'for a scheduled job; contacts no server' },
  ],
  async run(context, values, [directory]) {
    const config = await context.config();
    if (config === undefined) {
      throw new QuorateError('usage', 'a recovery kit needs a quorate.yaml', {
        hint: 'Run the command in the folder of quorate.yaml, or pass --config FILE.',
      });
    }
    const folder = directory === undefined ? config.readiness.kit?.folder : resolve(context.cwd, directory);
    if (folder === undefined) {
      throw new QuorateError('usage', 'no folder is given for the recovery kit', {
        hint: 'Run quorate kit DIR, or set readiness.kit in quorate.yaml.',
      });
    }
    assertPathIsNotFileContent(folder);
    return values.check === true ? checkKit(context, config, folder) : writeKit(context, config, folder);
  },
});

async function writeKit(context: CommandContext, config: Config, folder: string): Promise<ExitStatus> {
  if ((await realpath(folder).catch(() => folder)) === (await realpath(config.folder))) {
    throw new QuorateError('usage', 'the kit cannot be written into the folder of quorate.yaml', {
      hint: 'Choose another folder.',
    });
  }
  const [{ buildRecoveryKit }, { writeRecoveryKit }, { CHECKSUMS_FILE, RUNBOOK_FILE }, statuses] = await Promise.all([
    import('../build.ts'),
    import('../write.ts'),
    import('../format.ts'),
    Promise.all(Object.keys(config.clusters).map(async (name) => [name, await fetchStatuses(context, name)] as const)),
  ]);
  const { time, files, unknown } = await buildRecoveryKit(config, folder, new Map(statuses));
  await writeRecoveryKit(folder, files);
  const paths = [...files.keys(), CHECKSUMS_FILE].sort();
  context.output.result({ folder, time, files: paths, unknown }, () => [
    `kit      ${formatRelativePath(context.cwd, folder)} (${paths.length} files, no secrets)`,
    `runbook  ${formatRelativePath(context.cwd, join(folder, RUNBOOK_FILE))}`,
    ...unknown.flatMap((text) => wrapWithHangingIndent('unknown  ', text)),
    '',
    'Keep the kit off site, with a copy of the snapshots.',
  ]);
  return EXIT.done;
}

/** Asks the peers for their version and seal, which needs no login. A kit is written without their answers too. */
async function fetchStatuses(context: CommandContext, cluster: string): Promise<PeerSealStatuses> {
  const { peers = [] } = (await context.cluster({ cluster }).catch(rethrowUnexpected)) ?? {};
  const statuses = await Promise.all(
    peers.map(async (peer) => {
      const options = { signal: context.signal, timeout: STATUS_TIMEOUT_MS };
      const status = await peer.sealStatus(options).catch(rethrowUnexpected);
      // An empty server at the same address says nothing about the cluster.
      return status?.initialised === true ? [[peer.name, status] as const] : [];
    }),
  );
  return new Map(statuses.flat());
}

async function checkKit({ cwd, output }: CommandContext, config: Config, folder: string): Promise<ExitStatus> {
  const [{ checkRecoveryKit }, { explainStaleEvidence }, { getEvidencePolicy }] = await Promise.all([
    import('../check.ts'),
    import('../../core/evidence.ts'),
    import('../../config/readiness.ts'),
  ]);
  const { time = '', problems: found = ['the folder holds no kit'] } = (await checkRecoveryKit(config, folder)) ?? {};
  const age = time === '' ? undefined : explainStaleEvidence({ kind: 'kit', time }, getEvidencePolicy(config));
  const problems = [...found, ...(age === undefined ? [] : [`it ${age}`])];
  const ok = problems.length === 0;
  const name = formatRelativePath(cwd, folder);
  output.result({ folder, time: time === '' ? null : time, ok, problems }, () =>
    ok
      ? wrapLines(`The kit in ${name} is intact and current (written ${formatUtcMinute(time)} UTC).`)
      : [
          ...wrapLines(`The kit in ${name} is not ready:`),
          ...problems.flatMap((problem) => wrapWithHangingIndent('  - ', problem)),
          'Write a new one with quorate kit.',
        ],
  );
  return ok ? EXIT.done : EXIT.unverified;
}
