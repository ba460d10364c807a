import { auditDevice, auditStanza, neededRules, type Needs, PEER_RULES } from '../../adopt/needs.ts';
import { missingRules } from '../../rights.ts';
import { keepSecretId } from '../../approle.ts';
import { surveyPeers } from '../../survey.ts';
import type { Context } from '../../../cli/context.ts';
import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { readPath } from '../../../vault/api/commands.ts';
import { applyChanges } from '../../../vault/setup/apply.ts';
import { type Change, findChanges } from '../../../vault/setup/changes.ts';
import { policyText, type Resource } from '../../../vault/setup/resource.ts';
import type { Session } from '../../../vault/peer.ts';
import { serverCli } from '../../../vault/server-cli.ts';
import type { RefusedLogin } from './refused-login.ts';
import type { Administrator } from './subject.ts';
import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';

/** Where servers write their audit log if nobody says otherwise. */
const AUDIT_FILES = { openbao: '/var/log/openbao/audit.log', vault: '/var/log/vault/audit.log' } as const;

export interface ClusterSide {
  /** The administrator's session at the peer that leads. */
  readonly session: Session;
  readonly needs: Needs;
  readonly changes: readonly Change[];
  /** What people have to put into the servers' configuration; empty where an audit device is there. */
  readonly stanza: readonly string[];
}

interface SideOptions {
  readonly needs: Needs;
  /** A login for ceremonies is to be made. */
  readonly makesLogin: boolean;
  readonly check: boolean;
  readonly auditFile: string | undefined;
}

/** The login of ceremonies may not look at itself; that it works is shown by using it. */
const wantedOf = (needs: Needs, makesLogin: boolean, limited: boolean): readonly Resource[] => [
  ...needs.common,
  ...(makesLogin && !limited ? needs.login : []),
];

/** @throws QuorateError `denied` after the policy was shown that the login lacks. */
export async function requireRights(
  { output, signal }: Context,
  { session, seal, limited }: Administrator,
  { needs, makesLogin, check, auditFile }: SideOptions,
): Promise<void> {
  const device = seal.flavour === 'vault' && auditFile !== undefined ? [auditDevice(auditFile)] : [];
  const wanted = [...wantedOf(needs, makesLogin, limited), ...device];
  const rules = neededRules(wanted, makesLogin ? needs.role : undefined);
  const missing = await missingRules(session.inNamespace(''), rules, { reading: check || limited, signal });
  if (missing.length === 0) return;
  output.say('Your token lacks these capabilities:');
  for (const [path, ...lacks] of missing) output.say(`  ${lacks.join(', ')} on ${path}`);
  output.say();
  output.say('Ask an administrator to run this command, or to grant you this policy:');
  output.say();
  for (const line of policyText([...rules, ...PEER_RULES])
    .trimEnd()
    .split('\n'))
    output.say(line);
  output.say();
  throw new QuorateError(
    'denied',
    'your token is not allowed to set up the cluster for ceremonies; nothing was changed',
    {
      hint: `Save the policy above to a file, and create it with: ${serverCli()} policy write quorate-adopt FILE.`,
    },
  );
}

/**
 * What ceremonies need on the cluster, against what is there.
 * @throws QuorateError `preflight-failed` where something else is in a place that is needed; `not-ready` without a leader.
 */
export async function compareCluster(
  context: Context,
  cluster: ConnectedCluster,
  { session: found, seal, limited }: Administrator,
  { needs, makesLogin, check, auditFile }: SideOptions,
): Promise<ClusterSide> {
  const { signal } = context;
  const session = found.at(await leader(cluster, signal)).inNamespace('');
  const wanted = wantedOf(needs, makesLogin, limited);
  const devices = await session.read(readPath('audits'), { signal });
  const audited = typeof devices === 'object' && devices !== null && Object.keys(devices).length > 0;
  const file = audited ? undefined : (auditFile ?? (await askAuditFile(context, seal.flavour, check)));
  const device = seal.flavour === 'vault' && file !== undefined ? [auditDevice(file)] : [];
  return {
    session,
    needs,
    changes: await compare(session, [...wanted, ...device], signal),
    stanza: audited || seal.flavour === 'vault' ? [] : auditStanza(file ?? AUDIT_FILES.openbao),
  };
}

async function leader({ peers }: ConnectedCluster, signal: AbortSignal): Promise<Session['peer']> {
  const surveys = await surveyPeers(peers, { signal });
  const active = surveys.filter(({ state }) => state === 'active');
  const [only] = active;
  if (only !== undefined && active.length === 1) return only.peer;
  throw new QuorateError(
    'not-ready',
    active.length === 0 ? 'the cluster has no active node' : 'several peers report that they are the active node',
    {
      hint: 'Check that no address is a load balancer. If a leader election is in progress, run the command again.',
    },
  );
}

/** HashiCorp Vault takes audit devices by its API, so that one can be made here. */
async function askAuditFile(
  context: Context,
  flavour: 'openbao' | 'vault',
  check: boolean,
): Promise<string | undefined> {
  if (flavour === 'openbao' || check) return undefined;
  if (!context.prompts.interactive) {
    // No path is guessed: a server that cannot write its only audit device refuses every request.
    context.output.warn(
      'no audit device will be enabled: give --audit-file with a path that every server can write, or stdout',
    );
    return undefined;
  }
  context.output.say('The cluster has no audit device. A server that cannot write the log file cannot become active.');
  const file = await context.prompts.text('Path of the audit log on the servers (- for none)', {
    initial: AUDIT_FILES.vault,
    check: (text) =>
      text === '-' || text === 'stdout' || text.startsWith('/') || 'Enter an absolute path, stdout, or -',
  });
  return file === '-' ? undefined : file;
}

async function compare(
  session: Session,
  resources: readonly Resource[],
  signal: AbortSignal,
): Promise<readonly Change[]> {
  try {
    return await findChanges(session, resources, signal);
  } catch (error) {
    if (!isQuorateError(error, 'preflight-failed')) throw error;
    throw new QuorateError('preflight-failed', error.message, {
      hint: `Ceremonies need that path. Upgrade a KV version 1 mount with \`${serverCli()} kv enable-versioning quorate\`; move any other mount with ${serverCli()} secrets move or ${serverCli()} auth move.`,
    });
  }
}

/**
 * Makes the changes, and leaves a secret id of the ceremony login in `secretIdFile` where there is none.
 * @returns the id of the login's role, where one was to be made.
 */
export async function applyToCluster(
  { output, signal }: Context,
  { session, changes, needs }: ClusterSide,
  secretIdFile: string | undefined,
  refused: RefusedLogin | undefined,
): Promise<string | undefined> {
  const remade = changes.find(({ resource, state }) => resource.path === needs.role.path && state === 'new');
  await applyChanges(session, changes, {
    signal,
    also: (resource) =>
      refused !== undefined && resource === remade?.resource
        ? { data: { role_id: refused.roleId }, again: false }
        : undefined,
    onDone: ({ resource }) => {
      output.say(`written  ${resource.path}`);
    },
  });
  if (secretIdFile === undefined) return undefined;
  return keepSecretId(session, needs.role.path, secretIdFile, {
    signal,
    onlyOne: false,
    renew: refused !== undefined,
  });
}
