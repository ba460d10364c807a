import { omitUndefined } from '../../core/omit-undefined.ts';
import { resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { EXIT, QuorateError } from '../../core/errors.ts';
import { formatCount, formatRelativePath } from '../../core/text-layout.ts';
import type { ClusterPolicyExport } from '../cluster-policy-export-schema.ts';
import { clusterOptions } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import type { ConnectedCluster } from '../../cli/connect-cluster.ts';

/** `quorate separation export`: writes a signed export of one cluster's access configuration, without secrets. */
export const command = defineCommand({
  options: {
    'cluster': clusterOptions.cluster,
    'address': clusterOptions.address,
    'ca': clusterOptions.ca,
    'pin': clusterOptions.pin,
    'namespace': {
      value: 'PATH',
      repeat: true,
      description: 'export only this namespace and its children; can be repeated with --print-policy',
    },
    'output': { value: 'FILE', description: 'file to create (default: CLUSTER.separation.json)' },
    'key': {
      value: 'FILE',
      description: 'SSH key to sign with: a private key, or the public key of a key in ssh-agent',
    },
    'unsigned': { description: 'do not sign the policy export' },
    'print-policy': { description: "only print the ACL policy that this command's token requires" },
  },
  examples: [
    {
      command: 'quorate separation export --print-policy',
      text: 'print the required ACL policy, for bao policy write separation-export -',
    },
    {
      command: 'quorate separation export --cluster prod-eu --key ~/.ssh/id_ed25519.pub',
      text: 'write and sign prod-eu.separation.json; exit 5 if a path is unreadable',
    },
  ],
  async run(context, values) {
    const scopes = (values.namespace ?? []).map((path) => path.replace(/^\/+|\/+$/g, ''));
    if (values['print-policy'] === true) {
      const { renderAclPolicyForExportCommand } = await import('../cluster-export/export-cluster-access.ts');
      const policy = renderAclPolicyForExportCommand(scopes);
      context.output.result({ policy }, () => policy.trimEnd().split('\n'));
      return undefined;
    }
    if ((values.key === undefined) === (values.unsigned !== true)) {
      throw new QuorateError('usage', 'specify either --key FILE to sign the policy export, or --unsigned', {
        hint: 'Sign the policy export if other people need to rely on it.',
      });
    }
    if (scopes.length > 1) throw new QuorateError('usage', '--namespace can be repeated only with --print-policy');
    const { namespace: _, ...choice } = values;
    const [scope] = scopes;
    const cluster = await context.cluster({ ...choice, ...omitUndefined({ namespace: scope }) });
    const output = resolve(context.cwd, values.output ?? `${cluster.name}.separation.json`);
    const exported = await fetchExport(context, cluster);
    const files = await writeExportFiles(context, exported, output, values.key);
    printExportSummary(context, exported, files);
    return exported.unread.length === 0 ? EXIT.done : EXIT.unverified;
  },
});

async function fetchExport(context: CommandContext, cluster: ConnectedCluster): Promise<ClusterPolicyExport> {
  const cachedLogin = context.heldLogin(cluster);
  try {
    const { session } = await context.atLeader(cluster.peers, cachedLogin.login);
    const { exportClusterAccess } = await import('../cluster-export/export-cluster-access.ts');
    try {
      return await context.output.progress(`reading ${cluster.name}`, (update) =>
        exportClusterAccess(session, {
          cluster: cluster.name,
          scope: cluster.namespace ?? '',
          signal: context.signal,
          progress: (count) => {
            if (count % 500 === 0) update(`${count} responses`);
          },
        }),
      );
    } finally {
      session.close();
    }
  } finally {
    for (const unrevoked of await cachedLogin.end())
      context.output.warn(`this Vault token may still be valid: ${unrevoked}`);
  }
}

interface Files {
  readonly output: string;
  readonly signature?: string;
  readonly sha256: string;
}

/** Writes the export and its signature. It signs first, so that a signing failure leaves no unsigned export. */
async function writeExportFiles(
  context: CommandContext,
  exported: ClusterPolicyExport,
  output: string,
  key: string | undefined,
): Promise<Files> {
  const [{ serialiseClusterPolicyExport, POLICY_EXPORT_SSH_SIGNATURE_NAMESPACE }, { writeNewFile }, { createHash }] =
    await Promise.all([
      import('../cluster-policy-export-schema.ts'),
      import('../../core/files/files.ts'),
      import('node:crypto'),
    ]);
  const bytes = new TextEncoder().encode(serialiseClusterPolicyExport(exported));
  const sha256 = createHash('sha256').update(bytes).digest('hex');
  if (key === undefined) {
    await writeNewFile(output, bytes);
    return { output, sha256 };
  }
  const { sshKeygen } = await context.programs();
  const { signal } = context;
  const file = resolve(context.cwd, key);
  const signed = await sshKeygen.sign({ key: file, namespace: POLICY_EXPORT_SSH_SIGNATURE_NAMESPACE, bytes, signal });
  const signature = `${output}.sig`;
  await writeNewFile(output, bytes);
  await writeNewFile(signature, signed);
  return { output, signature, sha256 };
}

const SINGULAR = {
  namespaces: 'namespace',
  policies: 'policy',
  roles: 'role',
  entities: 'entity',
  groups: 'group',
  tokens: 'token',
} as const;

function printExportSummary({ output, cwd }: CommandContext, exported: ClusterPolicyExport, files: Files): void {
  const { namespaces, tokens, unread } = exported;
  const counts: Readonly<Record<keyof typeof SINGULAR, number>> = {
    namespaces: namespaces.length,
    policies: sum(namespaces, (one) => one.policies),
    roles: sum(namespaces, (one) => one.roles),
    entities: sum(namespaces, (one) => one.entities),
    groups: sum(namespaces, (one) => one.groups),
    tokens: tokens.length,
  };
  output.result({ cluster: exported.cluster, clusterId: exported.clusterId, ...files, counted: counts, unread }, () => [
    `${exported.cluster}: ${Object.entries(counts)
      .map(([what, count]) => formatCount(count, SINGULAR[what as keyof typeof SINGULAR], what))
      .join(', ')}`,
    ...unread.slice(0, 20).map(({ namespace, path, why }) => `  unread  ${namespace}${path}: ${why}`),
    ...(unread.length > 20 ? [`  and ${unread.length - 20} more`] : []),
    `written to ${formatRelativePath(cwd, files.output)}${files.signature === undefined ? ', without a signature' : ', signed'}`,
    ...(unread.length === 0
      ? []
      : [
          'the policy export is too incomplete to verify share separation: see quorate separation export --print-policy',
        ]),
  ]);
}

function sum<T>(items: readonly T[], select: (item: T) => readonly unknown[]): number {
  return items.reduce((total, item) => total + select(item).length, 0);
}
