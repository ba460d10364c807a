import type { InitScript } from '../ceremony-protocol/scripts/init.ts';
import { type MigrateSealScript, SHAMIR_SEAL_TYPE } from '../ceremony/kinds/migrate-seal/script.ts';
import type { RestartScript } from '../ceremony-protocol/scripts/restart.ts';
import type { RootTokenPlan } from '../ceremony-protocol/scripts/root-token-plan-schema.ts';
import { type BaseCeremonyScript, listCeremonyScriptCustodians } from '../ceremony-protocol/scripts/common-fields.ts';
import { renderYaml } from '../core/documents/yaml.ts';
import type { ServerProduct } from '../vault/cluster/server-product.ts';
import { DEFAULT_ADMINISTRATOR_NAME, type RehearsalPlan, isAuditDevice } from './load-rehearsal-plan.ts';
import { type SimulatedCustodian, getSimulatedCustodian } from '../local-cluster/simulated-custodians.ts';
import { PEER_FILES } from '../local-cluster/cluster-files.ts';
import type { ApiWrite } from '../ceremony-protocol/scripts/api-write-schema.ts';

/*
 * Adapts the user's scripts to the temporary cluster, by replacing every reference to the real environment: keys, the
 * cluster and its peers, files, audit devices and seals.
 */

/** The name of the temporary cluster in its own quorate.yaml. */
export const REHEARSAL_CLUSTER = 'rehearsal';

type Fields = Readonly<Record<string, unknown>>;

const toPgpFields = ({ pgpFile, fingerprint }: SimulatedCustodian): Fields => ({ file: pgpFile, fingerprint });

/** Renders `script` with the simulated participants' keys and with `changes`. Undefined fields are omitted. */
function renderRehearsalScript(
  script: BaseCeremonyScript,
  people: readonly SimulatedCustodian[],
  changes: Fields = {},
): string {
  const withSsh = (person: { readonly name: string }): Fields => ({
    ...person,
    ssh: { fingerprint: getSimulatedCustodian(people, person.name).sshFingerprint },
  });
  const custodians = listCeremonyScriptCustodians(script).map((one) => ({
    ...withSsh(one),
    pgp: toPgpFields(getSimulatedCustodian(people, one.name)),
  }));
  const rehearsed = {
    ...script,
    cluster: REHEARSAL_CLUSTER,
    administrator: withSsh(script.administrator ?? { name: DEFAULT_ADMINISTRATOR_NAME }),
    witnesses: script.witnesses.map(withSsh),
    ...(custodians.length === 0 ? {} : { custodians }),
    ...changes,
  };
  return renderYaml(rehearsed, { comment: 'Generated for a rehearsal from the original script.' });
}

/** Redirects each audit device to a file on the peer, so that none writes to the real log or collector. */
function withLocalAudit<W extends Pick<ApiWrite, 'path'>>(writes: readonly W[], firstFile: string): readonly W[] {
  const devices = writes.filter((write) => isAuditDevice(write) && 'data' in write);
  return writes.map((write) => {
    const index = devices.indexOf(write);
    if (index === -1) return write;
    return {
      ...write,
      data: { type: 'file', options: { file_path: index === 0 ? firstFile : `${index}-${firstFile}` } },
    };
  });
}

const AUDIT_DEVICE: ApiWrite = { path: 'sys/audit/file', data: {} };
/** The next ceremony needs voters. By default, new peers become voters only after 10 s. */
const EARLY_VOTERS: ApiWrite = {
  path: 'sys/storage/raft/autopilot/configuration',
  data: { server_stabilization_time: '1s' },
};

export const isInPlaceSnapshotRestoreScript = (script: BaseCeremonyScript | undefined): boolean =>
  (script as { 'in-place'?: boolean } | undefined)?.['in-place'] === true;

/** Adds the restore rule to the ceremony policy. On a real cluster, a quorum must add it before a restore. */
function withRestoreRule(write: ApiWrite): ApiWrite {
  if (write.path !== 'sys/policies/acl/ceremony') return write;
  const rule = 'path "sys/storage/raft/snapshot" { capabilities = ["update"] }';
  return { ...write, data: { policy: `${String(write.data['policy'])}\n${rule}` } };
}

export function renderRehearsalInitScript(
  { init, isOwnInit, ceremony }: RehearsalPlan,
  people: readonly SimulatedCustodian[],
  { flavour, secretIdFile }: { readonly flavour: ServerProduct; readonly secretIdFile: string },
): string {
  const login = init['ceremony-login'];
  const writes = [
    ...(flavour === 'vault' && !isOwnInit ? [AUDIT_DEVICE] : []),
    ...(ceremony === undefined ? [] : [EARLY_VOTERS]),
    ...init['first-writes'].map((one) => (isInPlaceSnapshotRestoreScript(ceremony) ? withRestoreRule(one) : one)),
  ];
  return renderRehearsalScript(init, people, {
    'first-writes': withLocalAudit(writes, PEER_FILES.audit),
    'root-token': {
      pgp: toPgpFields(getSimulatedCustodian(people, init.administrator?.name ?? DEFAULT_ADMINISTRATOR_NAME)),
    },
    'insecure-plain-shares': false,
    'ceremony-login': login?.method === 'approle' ? { ...login, 'secret-id-file': secretIdFile } : login,
  });
}

interface ScriptSubstitutes {
  /** The record that a recovery starts from. */
  readonly failedRotation?: string | undefined;
  /** A snapshot of the temporary cluster. */
  readonly savedSnapshot?: string | undefined;
  /** The fields with which a migration tests the rehearsal's new seal. */
  readonly trial?: Fields | undefined;
  /** The rehearsal's ceremony login, which a plan replaces instead of the real one. */
  readonly login?: { readonly roleId: string; readonly secretIdFile: string };
}

/** Renders a user's script other than init for the temporary cluster. */
export function renderRehearsalCeremonyScript(
  script: BaseCeremonyScript,
  people: readonly SimulatedCustodian[],
  { failedRotation, savedSnapshot, trial, login }: ScriptSubstitutes = {},
): string {
  const { snapshot, plan } = script as { readonly snapshot?: Fields; readonly plan?: RootTokenPlan };
  const common = { cold: undefined, snapshot: snapshot && { ...snapshot, folder: undefined } };
  if (script.ceremony === 'recover') {
    return renderRehearsalScript(script, people, {
      record: failedRotation,
      snapshot: undefined,
      roster: undefined,
      peer: undefined,
    });
  }
  if (script.ceremony === 'restart') {
    const productionFields = { 'restart-command': undefined, 'to-version': undefined, 'peers': undefined };
    // Keep an upgrade's snapshot step, because the script may have manual steps before it.
    const snapshotFields = { kept: 'with the rehearsal', destroyed: 'with the rehearsal' };
    const isUpgrade = (script as RestartScript)['to-version'] !== undefined;
    return renderRehearsalScript(script, people, {
      ...productionFields,
      snapshot: common.snapshot ?? (isUpgrade ? snapshotFields : undefined),
    });
  }
  if (script.ceremony === 'verify-snapshot' || script.ceremony === 'restore-snapshot') {
    const productionFields = ['generation', 'roster', 'server', 'seal-config', 'seal-env', 'peer', 'restart-command'];
    return renderRehearsalScript(script, people, {
      ...Object.fromEntries(productionFields.map((key) => [key, undefined])),
      file: savedSnapshot,
    });
  }
  if (script.ceremony === 'migrate-seal') {
    const { from, to, 'try-seal': userTrial } = script as MigrateSealScript;
    const [standInFrom, standInTo] = [from, to].map((type) =>
      type === SHAMIR_SEAL_TYPE ? SHAMIR_SEAL_TYPE : 'transit',
    );
    const stanzas = { 'stanza': undefined, 'old-stanza': undefined, 'try-seal': undefined };
    // A transit script without try-seal gets the warning that the real ceremony would give.
    const trialFields = to === SHAMIR_SEAL_TYPE || (to === 'transit' && userTrial === undefined) ? {} : trial;
    return renderRehearsalScript(script, people, {
      ...common,
      ...stanzas,
      ...trialFields,
      from: standInFrom,
      to: standInTo,
    });
  }
  const loginFields = { 'path': 'auth/approle', 'role-id': login?.roleId, 'secret-id-file': login?.secretIdFile };
  const actions = plan?.map((one) => (one.action === 'replace-secret-id' ? { ...one, ...loginFields } : one));
  return renderRehearsalScript(script, people, {
    ...common,
    plan: actions && withLocalAudit(actions, `plan-${PEER_FILES.audit}`),
  });
}

/** Renders the script of a ceremony that the rehearsal adds, such as an unseal, with the init's administrator. */
export function renderBuiltInRehearsalScript(
  init: InitScript,
  people: readonly SimulatedCustodian[],
  fields: Fields,
): string {
  const { ceremony, title, cluster, administrator } = init;
  return renderRehearsalScript(
    { ceremony, title, cluster, administrator, witnesses: [], people: [], ...fields },
    people,
  );
}
