import { renderYaml } from '../../../src/core/documents/yaml.ts';
import type { CustodianTask } from '../../../src/ceremony-protocol/messages/custodian-task.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { rosterOf } from '../../support/desk.ts';

/** Every kind of script and task, for a cluster whose shares Alice, Bo and Cleo hold, any two of them. */

export const NONCE = 'the-nonce';
export const CLUSTER_ID = '84980d23-701a-821c-de95-1936219b6c55';
export const KEYS = {
  Alice: 'A'.repeat(40),
  Bo: 'B'.repeat(40),
  Cleo: 'C'.repeat(40),
  Dana: 'D'.repeat(40),
  Erin: 'E'.repeat(40),
};

const listed = rosterOf(
  ['01', '02', '03'].map((x) => 'a1'.repeat(32) + x),
  { cluster: 'prod', clusterId: CLUSTER_ID, threshold: 2 },
);
export const ROSTER: Roster = {
  ...listed,
  shares: (['Alice', 'Bo', 'Cleo'] as const).map((holder, index) => ({
    ...listed.shares[index]!,
    holder,
    pgp: KEYS[holder],
  })),
};

/** The rotations replace Cleo with Dana. */
export const NEW_CUSTODIANS = ['Alice', 'Bo', 'Dana'] as const;
const issuing = {
  shares: 3,
  threshold: 2,
  custodians: NEW_CUSTODIANS.map((name) => ({ name, pgp: { file: `${name}.asc`, fingerprint: KEYS[name] } })),
};
const plan = [{ action: 'read', path: 'sys/auth' }];

export const SCRIPT_FIELDS = {
  'init': { 'ceremony': 'init', ...issuing, 'root-token': { pgp: { file: 'erin.asc', fingerprint: KEYS.Erin } } },
  'unseal': { ceremony: 'unseal' },
  'unseal of one peer': { ceremony: 'unseal', peers: ['one'], namespaces: [] },
  'unseal with earlier shares': { 'ceremony': 'unseal', 'unlisted-share': true },
  'unseal of a namespace': { ceremony: 'unseal', namespace: 'team' },
  'seal': { ceremony: 'seal' },
  'drill': { ceremony: 'drill' },
  'restart': { ceremony: 'restart' },
  'root token': { ceremony: 'root-token', plan },
  'root token with earlier shares': { 'ceremony': 'root-token', plan, 'unlisted-share': true },
  'rotation': { ceremony: 'rotate-root-key', ...issuing },
  'rotation with auto-unseal': { ceremony: 'rotate-root-key', seal: 'auto' },
  'recovery key rotation': { ceremony: 'rotate-recovery-key', ...issuing },
  'restore': { ceremony: 'restore-snapshot', file: 'a.snap' },
  'recovery': { ceremony: 'recover', record: 'records/failed' },
  'wallet restore': { ceremony: 'restore-share', wallet: 'hot', node: 'north', backup: 'backup' },
  'node recovery': { ceremony: 'recover-node', node: 'north', wallets: ['hot', 'customers'] },
};
export type ScriptName = keyof typeof SCRIPT_FIELDS;

export const renderScript = (fields: object): string => renderYaml({ title: 'A ceremony', cluster: 'prod', ...fields });

const messages = [{ holder: 'Alice', ciphertext: 'AAAA', single: false }];
const pieceRequest = {
  nonce: NONCE,
  recipient: 'key',
  signature: 'AAAA',
  manifest: { text: '', signature: '' },
  messages,
};
const root = { nonce: NONCE, purpose: 'rotate-root-key' } as const;
const recovery = { nonce: NONCE, purpose: 'rotate-recovery-key' } as const;

export const TASKS = {
  'unseal one': { give: 'unseal', nonce: NONCE, peers: ['one'] },
  'unseal both': { give: 'unseal', nonce: NONCE, peers: ['one', 'two'] },
  'unseal a stranger': { give: 'unseal', nonce: NONCE, peers: ['one', 'stranger'] },
  'rotate root': { give: 'rotation', ...root, use: 'rotation' },
  'rotate recovery': { give: 'rotation', ...recovery, use: 'rotation' },
  'drill root': { give: 'rotation', ...root, use: 'drill' },
  'drill recovery': { give: 'rotation', ...recovery, use: 'drill' },
  'verify root': { give: 'verification', ...root },
  'verify recovery': { give: 'verification', ...recovery },
  'root token': { give: 'root-token', nonce: NONCE },
  'compare': { give: 'nothing', nonce: NONCE },
  'decrypt': { give: 'proof', nonce: NONCE, messages },
  'backup piece': { give: 'backup-piece', ...pieceRequest },
  'backup pieces': { give: 'backup-pieces', nonce: NONCE, requests: [pieceRequest] },
} satisfies Record<string, CustodianTask>;
export type TaskName = keyof typeof TASKS;
