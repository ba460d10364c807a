import type { Write } from '../ceremony/first-writes.ts';
import type { InitScript } from '../ceremony/kinds/init/script.ts';
import { type MigrateSealScript, SHAMIR } from '../ceremony/kinds/migrate-seal/script.ts';
import type { RestartScript } from '../ceremony/kinds/restart/script.ts';
import { custodiansOf } from '../ceremony/load.ts';
import type { Plan } from '../ceremony/plan/schema.ts';
import type { CommonScript } from '../ceremony/script.ts';
import { renderYaml } from '../core/documents/document.ts';
import type { Flavour } from '../vault/flavour.ts';
import { ADMINISTRATOR, type Agenda, isAuditDevice } from './agenda.ts';
import { type MadeUpCustodian, personNamed } from './custodians.ts';
import { PEER_FILES } from './layout.ts';

/*
 * Scripts for the temporary cluster. They are the user's, except for all that names something outside of the rehearsal:
 * keys, the cluster and its peers, files, audit devices and seals.
 */

/** The name of the temporary cluster in its own quorate.yaml. */
export const REHEARSAL_CLUSTER = 'rehearsal';

type Fields = Readonly<Record<string, unknown>>;

const pgpOf = ({ pgpFile, fingerprint }: MadeUpCustodian): Fields => ({ file: pgpFile, fingerprint });

/** The text of `script` with made-up keys, and with `changes`; a field that is undefined there is left out. */
function standIn(script: CommonScript, people: readonly MadeUpCustodian[], changes: Fields = {}): string {
  const withSsh = (person: { readonly name: string }): Fields => ({
    ...person,
    ssh: { fingerprint: personNamed(people, person.name).sshFingerprint },
  });
  const custodians = custodiansOf(script).map((one) => ({
    ...withSsh(one),
    pgp: pgpOf(personNamed(people, one.name)),
  }));
  const rehearsed = {
    ...script,
    cluster: REHEARSAL_CLUSTER,
    administrator: withSsh(script.administrator ?? { name: ADMINISTRATOR }),
    witnesses: script.witnesses.map(withSsh),
    ...(custodians.length === 0 ? {} : { custodians }),
    ...changes,
  };
  return renderYaml(rehearsed, { comment: 'Generated for a rehearsal from the original script.' });
}

/** An audit device must not write into the real log, or send to the real collector: each gets a file of the peer. */
function withLocalAudit<W extends Pick<Write, 'path'>>(writes: readonly W[], firstFile: string): readonly W[] {
  const devices = writes.filter((one) => isAuditDevice(one) && 'data' in one);
  return writes.map((one) => {
    const index = devices.indexOf(one);
    if (index === -1) return one;
    return {
      ...one,
      data: { type: 'file', options: { file_path: index === 0 ? firstFile : `${index}-${firstFile}` } },
    };
  });
}

const AUDIT_DEVICE: Write = { path: 'sys/audit/file', data: {} };
/** The next ceremony needs voters, which new peers become after 10 s by default. */
const EARLY_VOTERS: Write = {
  path: 'sys/storage/raft/autopilot/configuration',
  data: { server_stabilization_time: '1s' },
};

export const restoresInPlace = (script: CommonScript | undefined): boolean =>
  (script as { 'in-place'?: boolean } | undefined)?.['in-place'] === true;

/** The ceremony policy of a real cluster allows no restore, until a quorum adds this rule. */
function withRestoreRule(write: Write): Write {
  if (write.path !== 'sys/policies/acl/ceremony') return write;
  const rule = 'path "sys/storage/raft/snapshot" { capabilities = ["update"] }';
  return { ...write, data: { policy: `${String(write.data['policy'])}\n${rule}` } };
}

export function initScriptText(
  { init, isOwnInit, ceremony }: Agenda,
  people: readonly MadeUpCustodian[],
  { flavour, secretIdFile }: { readonly flavour: Flavour; readonly secretIdFile: string },
): string {
  const login = init['ceremony-login'];
  const writes = [
    ...(flavour === 'vault' && !isOwnInit ? [AUDIT_DEVICE] : []),
    ...(ceremony === undefined ? [] : [EARLY_VOTERS]),
    ...init['first-writes'].map((one) => (restoresInPlace(ceremony) ? withRestoreRule(one) : one)),
  ];
  return standIn(init, people, {
    'first-writes': withLocalAudit(writes, PEER_FILES.audit),
    'root-token': { pgp: pgpOf(personNamed(people, init.administrator?.name ?? ADMINISTRATOR)) },
    'insecure-plain-shares': false,
    'ceremony-login': login?.method === 'approle' ? { ...login, 'secret-id-file': secretIdFile } : login,
  });
}

interface StandIns {
  /** The record that a recovery starts from. */
  readonly failedRotation?: string | undefined;
  /** A snapshot of the temporary cluster. */
  readonly savedSnapshot?: string | undefined;
  /** The fields by which a migration tries the rehearsal's new seal. */
  readonly trial?: Fields | undefined;
}

/** The user's script of another kind than init. */
export function ceremonyScriptText(
  script: CommonScript,
  people: readonly MadeUpCustodian[],
  { failedRotation, savedSnapshot, trial }: StandIns = {},
): string {
  const { snapshot, plan } = script as { readonly snapshot?: Fields; readonly plan?: Plan };
  const common = { cold: undefined, snapshot: snapshot && { ...snapshot, folder: undefined } };
  if (script.ceremony === 'recover') {
    return standIn(script, people, { record: failedRotation, snapshot: undefined, roster: undefined, peer: undefined });
  }
  if (script.ceremony === 'restart') {
    const real = { 'restart-command': undefined, 'to-version': undefined, 'peers': undefined };
    // The snapshot step of an upgrade stays, because the script's people may act before it.
    const kept = { kept: 'with the rehearsal', destroyed: 'with the rehearsal' };
    const isUpgrade = (script as RestartScript)['to-version'] !== undefined;
    return standIn(script, people, { ...real, snapshot: common.snapshot ?? (isUpgrade ? kept : undefined) });
  }
  if (script.ceremony === 'verify-snapshot' || script.ceremony === 'restore-snapshot') {
    const real = ['generation', 'roster', 'server', 'seal-config', 'seal-env', 'peer', 'restart-command'];
    return standIn(script, people, { ...Object.fromEntries(real.map((key) => [key, undefined])), file: savedSnapshot });
  }
  if (script.ceremony === 'migrate-seal') {
    const { from, to, 'try-seal': ownTrial } = script as MigrateSealScript;
    const [standInFrom, standInTo] = [from, to].map((type) => (type === SHAMIR ? SHAMIR : 'transit'));
    const stanzas = { 'stanza': undefined, 'old-stanza': undefined, 'try-seal': undefined };
    // A transit script without try-seal gets the warning that the real ceremony would give.
    const tried = to === SHAMIR || (to === 'transit' && ownTrial === undefined) ? {} : trial;
    return standIn(script, people, { ...common, ...stanzas, ...tried, from: standInFrom, to: standInTo });
  }
  return standIn(script, people, { ...common, plan: plan && withLocalAudit(plan, `plan-${PEER_FILES.audit}`) });
}

/** A ceremony that the rehearsal adds by itself, with the people of the init. */
export function addedScriptText(init: InitScript, people: readonly MadeUpCustodian[], fields: Fields): string {
  const { ceremony, title, cluster, administrator } = init;
  return standIn({ ceremony, title, cluster, administrator, witnesses: [], people: [], ...fields }, people);
}
