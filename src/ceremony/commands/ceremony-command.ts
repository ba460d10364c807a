import { dirname, resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { readTextFile } from '../../core/files/files.ts';
import { acceptFailedCheckOptions, remoteExchangeFolderOption } from '../cli/common-options.ts';
import { pickClusterOptions, clusterOptions, namespaceOption } from '../../cli/cluster-options.ts';
import type { OptionValues } from '../../cli/command.ts';
import { loadRosters, formatClusterOrNamespaceName } from './ceremony/resolve-cluster-or-namespace.ts';
import { shareInputOptions } from '../cli/share-sources.ts';

/** The options of short commands that run a ceremony on the whole cluster, without and with custodians. */
export const ceremonyOptions = {
  cluster: clusterOptions.cluster,
  address: clusterOptions.address,
  ca: clusterOptions.ca,
  pin: clusterOptions.pin,
  ...namespaceOption,
  as: { value: 'NAME', description: 'your name, so that you can sign the ceremony record; not with a ceremony script' },
  records: { value: 'DIR', description: 'the records folder (default: from quorate.yaml, else ./records)' },
  ...acceptFailedCheckOptions,
} as const;

export const ceremonyWithShareInputOptions = {
  ...ceremonyOptions,
  ...shareInputOptions,
  ...remoteExchangeFolderOption,
} as const;

const { namespace: _, ...withoutNamespace } = ceremonyWithShareInputOptions;
/** For ceremonies that concern the servers, and so all namespaces. */
export const clusterWideCeremonyOptions = withoutNamespace;

type Values = OptionValues<typeof ceremonyWithShareInputOptions>;

/**
 * Runs a reviewed script to its end, or the one that `flags` make for the cluster that is meant, which is then kept in the
 * record.
 * @throws QuorateError `usage` when the script is for another cluster, or names people beside `--as`; whatever the ceremony throws.
 */
export async function runCeremonyCommand(
  context: CommandContext,
  verb: string,
  values: Values,
  script: {
    readonly file?: string | undefined;
    readonly flags: (cluster: string) => Readonly<Record<string, unknown>>;
  },
): Promise<undefined> {
  const [{ loadCeremonyScript, addRosterSshKeys }, { renderYaml }, { runCeremonyWithSummary }] = await Promise.all([
    import('../engine/load-ceremony-script.ts'),
    import('../../core/documents/yaml.ts'),
    import('./ceremony/summary.ts'),
  ]);
  const path = script.file === undefined ? undefined : resolve(context.cwd, script.file);
  const reviewed = path === undefined ? undefined : await loadCeremonyScript(await readTextFile(path), path);
  if (reviewed !== undefined && reviewed.kind.name !== verb) {
    throw new QuorateError(
      'usage',
      `the ceremony script is of the wrong kind for this command: ${reviewed.kind.name}`,
      {
        hint: `Run it with: quorate ceremony run ${script.file ?? ''}`,
      },
    );
  }
  if (reviewed !== undefined && values.as !== undefined) {
    throw new QuorateError('usage', '--as cannot be used with a ceremony script', {
      hint: 'Remove --as, and set the administrator in the ceremony script file.',
    });
  }
  const choice = pickClusterOptions(values);
  const named =
    Object.keys(choice).length > 0 || reviewed === undefined ? choice : { cluster: reviewed.script.cluster };
  const cluster = await context.cluster(named);
  if (reviewed !== undefined && reviewed.script.cluster !== cluster.name) {
    throw new QuorateError(
      'usage',
      `the ceremony script is for the cluster ${reviewed.script.cluster}, not for ${cluster.name}`,
    );
  }
  const name = `quorate ${verb}`;
  const place = formatClusterOrNamespaceName(cluster.name, cluster.namespace);
  const write = async (): Promise<string> => {
    const made = {
      ceremony: verb,
      cluster: cluster.name,
      namespace: cluster.namespace,
      administrator: values.as === undefined ? undefined : { name: values.as },
      ...script.flags(place),
    };
    return renderYaml(addRosterSshKeys(made, (await loadRosters(context, place)).roster));
  };
  const loaded = reviewed ?? (await loadCeremonyScript(await write(), name));
  return runCeremonyWithSummary(context, {
    loaded,
    scriptFile: script.file ?? name,
    scriptFolder: path === undefined ? context.cwd : dirname(path),
    cluster,
    values,
  });
}
