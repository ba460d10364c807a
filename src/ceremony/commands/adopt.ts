import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { describeCluster, type Description } from '../adopt/description.ts';
import { ceremonyNeeds } from '../adopt/needs.ts';
import type { Context } from '../../cli/context.ts';
import { diffLines } from '../../core/documents/difference.ts';
import { hasEntry } from '../../core/documents/append.ts';
import { EXIT } from '../../core/errors.ts';
import { readText, rewriteFile, writeExclusive } from '../../core/files/files.ts';
import { shownPath } from '../../core/layout.ts';
import { DRILL, enrollCommands, type Outcome, outcomeLines } from './adopt/closing.ts';
import { applyToCluster, type ClusterSide, compareCluster, requireRights } from './adopt/cluster-side.ts';
import { kubernetesOptions } from './adopt/kubernetes.ts';
import { findPeers } from './adopt/peers.ts';
import { findRefusedLogin } from './adopt/refused-login.ts';
import { addRemoteNeeds } from './adopt/remote.ts';
import { findSubject, likelyName, logInAsAdministrator } from './adopt/subject.ts';
import { remoteCustodiansOption } from './remote-custodians-option.ts';
import { agree, changeLines } from '../../cli/changes.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import type { ConnectedCluster } from '../../cli/connect-cluster.ts';
import { PLAINTEXT_NOTICE } from '../../vault/kubernetes/hints.ts';
import { failed, type Finding } from '../findings.ts';
import { isErrorFinding } from '../../core/finding.ts';

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;

/** `quorate adopt`: a cluster that lives already gets what ceremonies need, and quorate.yaml describes it. */
export const command = defineCommand({
  options: {
    'address': {
      value: 'URL',
      repeat: true,
      description: 'a server address; repeat for each peer (default: quorate.yaml, else VAULT_ADDR or BAO_ADDR)',
    },
    'cluster': { value: 'NAME', description: "the cluster's existing or new name in quorate.yaml" },
    'ca': { ...clusterOptions.ca, description: "the servers' CA certificate: a PEM file or a folder of PEM files" },
    'pin': clusterOptions.pin,
    ...kubernetesOptions,
    ...loginOption,
    'own-login': {
      description: 'create no AppRole for ceremonies: operators use their own token, with the "ceremony" policy',
    },
    'audit-file': {
      value: 'PATH',
      description: 'path for a file audit device, if there is none; without it, --yes enables no audit device',
    },
    ...remoteCustodiansOption,
    'check': { description: 'change nothing; exit 5 if anything is missing' },
    'yes': { description: 'apply the changes without confirmation' },
  },
  examples: [
    { command: 'quorate adopt', text: 'the cluster at VAULT_ADDR or BAO_ADDR; asks before making changes' },
    {
      command: 'quorate adopt --address https://vault-1.example:8200 --ca ca.pem',
      text: 'the cluster at this address',
    },
    { command: 'quorate adopt --kube-namespace vault --ca ca.pem', text: 'a cluster installed by a Helm chart' },
    { command: 'quorate adopt --remote-custodians yes', text: 'enables tickets for remote custodians, at any time' },
    { command: 'quorate adopt --check', text: 'for a nightly job: exit 5 if anything is missing' },
  ],
  async run(context, values) {
    const { output } = context;
    const check = values.check === true;
    const yes = values.yes === true;
    const subject = await findSubject(context, values);
    const { existing, described, config, unwritten } = subject;
    const { file: configFile } = unwritten;
    const { kubernetes } = described;
    const location =
      kubernetes === undefined
        ? `at ${described.peers.map(({ address }) => address).join(', ')}`
        : `in the namespace ${kubernetes.namespace} of the context ${kubernetes.context}`;
    output.say(
      existing === undefined
        ? `Inspecting the cluster ${location}`
        : `Inspecting ${subject.name ?? ''}, as configured in ${shownPath(context.cwd, configFile)}`,
    );
    if (kubernetes?.['accept-plaintext'] === true) output.warn(PLAINTEXT_NOTICE);
    const administrator = await logInAsAdministrator(context, subject, values);
    const { seal } = administrator;
    try {
      const hasLogin = existing !== undefined && hasEntry(config?.text ?? '', ['clusters', subject.name ?? '', 'auth']);
      const basic = await ceremonyNeeds();
      const refused =
        hasLogin && values['own-login'] !== true
          ? await findRefusedLogin(context, administrator, existing.auth, basic.role)
          : undefined;
      const makesLogin = refused !== undefined || (!hasLogin && values['own-login'] !== true);
      const { needs, advice } = await addRemoteNeeds(context, administrator, {
        needs: basic,
        answer: values['remote-custodians'],
        // Only the first run asks.
        mayAsk: !hasLogin && !check && !yes,
        makesLogin,
        auth: existing?.auth,
      });
      const options = { needs, makesLogin, check, auditFile: values['audit-file'] };
      await requireRights(context, administrator, options);
      const explicit = values.address !== undefined;
      const { added, lost } = await findPeers(context, subject, administrator, { explicit, check });
      const name = subject.name ?? (await chooseName(context, likelyName(subject, seal), check || yes));

      const folder = dirname(configFile);
      const near = (path: string | undefined): string | undefined =>
        path === undefined ? undefined : shownPath(folder, path);
      const connection = {
        kubernetes,
        'ca': near(described.ca),
        'client-certificate': near(described['client-certificate']),
        'client-key': near(described['client-key']),
      };
      const several = Object.keys(config?.clusters ?? {}).some((other) => other !== name);
      const description: Description = {
        name,
        peers: added,
        connection,
        clusterId: seal.clusterId,
        roster: several ? `${name}-roster.yaml` : 'roster.yaml',
        ...(values['own-login'] === true ? { auth: { method: 'token' } } : {}),
      };
      const text = describeCluster(config?.text, description);
      const file = await settleFile(context, configFile, config?.text, text, { check, yes });

      const whole = { ...described, peers: [...(existing?.peers ?? []), ...added] };
      const cluster = await unwritten.cluster(name, whole);
      const side = await compareCluster(context, cluster, administrator, options);
      const secretId = refused?.secretIdFile ?? join(folder, `${name}-login.secret-id`);
      const secretIdState = existsSync(secretId) ? 'changed' : 'new';
      const differing = showChanges(context, side, makesLogin ? { path: secretId, state: secretIdState } : undefined);
      if (!check && differing > 0) {
        const question = `Make ${differing === 1 ? 'this change' : `these ${differing} changes`}?`;
        const written = 'nothing was changed on the cluster; quorate.yaml has been written';
        await agree(context, yes, question, file === 'same' ? undefined : written);
        const roleId = await applyToCluster(context, side, makesLogin ? secretId : undefined, refused);
        if (roleId !== undefined && refused === undefined) {
          const { mount } = side.needs.role;
          const auth = { 'method': 'approle', mount, 'role-id': roleId, 'secret-id-file': basename(secretId) } as const;
          const now = await readText(configFile);
          await rewriteFile(configFile, describeCluster(now, { ...description, peers: [], auth }));
        }
      }
      await context.unwritten();

      const missing: Finding[] = lost.map(({ node, why }) =>
        failed(
          'peers',
          `the address of ${node.name} is unknown: ${why}`,
          'Run quorate adopt again once the peer is unsealed, or give its address with --address.',
        ),
      );
      const ready = !check || (file === 'same' && !makesLogin);
      const left = [...missing, ...(ready ? await drillFindings(context, name) : [])];
      const hasRoster = existing?.roster !== undefined && existsSync(existing.roster);
      const enroll = left.some(({ code }) => code === 'roster') || (!ready && !hasRoster);
      const rosterFile = near(existing?.roster) ?? description.roster;
      const outcome: Outcome = {
        cluster: name,
        peers: (kubernetes === undefined ? whole : cluster).peers.map((peer) => ({
          name: peer.name,
          address: peer.address,
        })),
        file: { path: shownPath(context.cwd, configFile), state: file },
        changes: [
          ...side.changes.map(({ resource, state, lines }) => ({ path: resource.path, state, lines })),
          ...(makesLogin ? [{ path: shownPath(context.cwd, secretId), state: secretIdState, lines: [] }] : []),
        ],
        applied: !check,
        left,
        stanza: side.stanza,
        next: [
          ...(enroll ? enrollCommands(name, seal, rosterFile) : []),
          several ? `${DRILL} --cluster ${name}` : DRILL,
        ],
      };
      output.result(outcome, () => outcomeLines(outcome, seal, output.paint));
      for (const line of advice) output.say(line);
      if (check) return differing === 0 && file === 'same' && left.length === 0 ? EXIT.done : EXIT.unverified;
      if (left.length === 0) await offerDrill(context, await context.cluster({ cluster: name }), yes);
      return undefined;
    } finally {
      administrator.session.close();
    }
  },
});

async function chooseName({ prompts }: Context, likely: string, silent: boolean): Promise<string> {
  if (silent || !prompts.interactive) return likely;
  return prompts.text('Name of the cluster in commands and records', {
    initial: likely,
    check: (text) => NAME.test(text) || 'Use letters, digits, dots and dashes',
  });
}

/** Shows what quorate.yaml is to say, and writes it once that was agreed. */
async function settleFile(
  context: Context,
  configFile: string,
  before: string | undefined,
  after: string,
  { check, yes }: { readonly check: boolean; readonly yes: boolean },
): Promise<Outcome['file']['state']> {
  if (before === after) return 'same';
  const { output, cwd } = context;
  const state = before === undefined ? 'new' : 'changed';
  if (output.format === 'table') {
    output.say();
    output.say(output.paint.strong(`${shownPath(cwd, configFile)} (${state})`));
    for (const line of diffLines(before ?? '', after)) output.say(`  ${output.paint.good(line)}`);
  }
  if (check) return state;
  await agree(context, yes, `Write ${shownPath(cwd, configFile)}?`);
  if (before === undefined) await writeExclusive(configFile, after);
  else await rewriteFile(configFile, after);
  return state;
}

/** @returns how many things are to be changed. */
function showChanges(
  context: Context,
  { changes }: ClusterSide,
  secretId: { readonly path: string; readonly state: string } | undefined,
): number {
  const { output, cwd } = context;
  const differing = changes.filter(({ state }) => state !== 'same');
  if (output.format === 'table') {
    if (differing.length > 0 || secretId !== undefined) output.say();
    for (const line of differing.flatMap((one) => changeLines(context, one))) output.say(line);
    if (secretId !== undefined) {
      output.say(output.paint.strong(`${shownPath(cwd, secretId.path)} (${secretId.state}, readable only by you)`));
      output.say('  the AppRole secret ID that quorate.yaml refers to; do not commit it');
    }
  }
  return differing.length + (secretId === undefined ? 0 : 1);
}

async function drillScript(cluster: string): Promise<string> {
  const { renderYaml } = await import('../../core/documents/document.ts');
  return renderYaml({ ceremony: 'drill', title: `Share drill of ${cluster}`, cluster });
}

/** What would stop a drill now, found with the login that ceremonies use. */
async function drillFindings(context: Context, cluster: string): Promise<readonly Finding[]> {
  const [{ loadScript }, { livePreflight }] = await Promise.all([
    import('../load.ts'),
    import('./ceremony/preflight.ts'),
  ]);
  const loaded = await loadScript(await drillScript(cluster), DRILL);
  const findings = await livePreflight(context, loaded, context.cwd, new Map());
  return findings.filter(isErrorFinding);
}

/** Until a drill has proved a share, the roster holds no more than a claim on it. */
async function offerDrill(context: Context, cluster: ConnectedCluster, silent: boolean): Promise<void> {
  const { prompts, output } = context;
  if (silent || !prompts.interactive || output.format !== 'table') return;
  const [{ loadRosters }, { conductShort }] = await Promise.all([
    import('./ceremony/place.ts'),
    import('./short-ceremony.ts'),
  ]);
  const { roster } = await loadRosters(context, cluster.name);
  if (roster?.shares.some(({ status }) => status === 'claimed') !== true) return;
  output.say();
  if (!(await prompts.confirm('Run a drill now, with the custodians who are present?'))) return;
  const flags = (name: string): Readonly<Record<string, unknown>> => ({ title: `Share drill of ${name}` });
  await conductShort(context, 'drill', { cluster: cluster.name }, { flags });
}
