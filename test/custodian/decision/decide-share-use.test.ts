import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, expect } from 'vitest';
import { parseRemoteScript } from '../../../src/ceremony-protocol/scripts/remote-scripts.ts';
import { type Decision, decideShareUse, RULES } from '../../../src/custodian/decision/decide-share-use.ts';
import { describeShareUse } from '../../../src/custodian/decision/describe-share-use.ts';
import type {
  SealFacts,
  OperationFacts,
  ShareOrigin,
  ScriptReview,
  OwnFacts,
} from '../../../src/custodian/decision/facts.ts';
import {
  CLUSTER_ID,
  KEYS,
  NONCE,
  NEW_CUSTODIANS,
  type ScriptName,
  type TaskName,
  TASKS,
  SCRIPT_FIELDS,
  renderScript,
  ROSTER,
} from './cases.ts';

/*
 * Every combination of script, task, share, namespace, review, seal and operation is decided, and compared with a table
 * of the honest ceremonies that was written without the rules.
 */

const SEALS = {
  'shamir': [{ recoverySeal: false, migration: false, clusterId: CLUSTER_ID }],
  'auto': [{ recoverySeal: true, migration: false, clusterId: CLUSTER_ID }],
  'migrating': [{ recoverySeal: true, migration: true, clusterId: CLUSTER_ID }],
  'another cluster': [{ recoverySeal: false, migration: false, clusterId: 'another' }],
  'silent': [],
} satisfies Record<string, SealFacts[]>;

function rotationTo(
  holders: readonly (keyof typeof KEYS)[],
  threshold: number,
  more: Partial<OperationFacts> = {},
): OperationFacts {
  const recipients = holders.map((name) => KEYS[name]);
  return {
    nonce: NONCE,
    verificationNonce: NONCE,
    required: 2,
    shares: holders.length,
    threshold,
    recipients,
    requiresVerification: true,
    ...more,
  };
}

const OPERATIONS = {
  'none': undefined,
  'to the script': rotationTo(NEW_CUSTODIANS, 2),
  'to the roster': rotationTo(['Alice', 'Bo', 'Cleo'], 3),
  'to two of the roster': rotationTo(['Cleo', 'Alice'], 2),
  'another nonce': rotationTo(NEW_CUSTODIANS, 2, { nonce: 'another', verificationNonce: 'another' }),
  'to the script, unverified': rotationTo(NEW_CUSTODIANS, 2, { requiresVerification: false }),
  'to the roster, unverified': rotationTo(['Alice', 'Bo', 'Cleo'], 3, { requiresVerification: false }),
  'to the script, other threshold': rotationTo(NEW_CUSTODIANS, 3),
  'to the script, other order': rotationTo(['Bo', 'Alice', 'Dana'], 2),
  'to the administrator': rotationTo(['Erin'], 1),
  'with the administrator': rotationTo(['Alice', 'Bo', 'Erin'], 2),
  'twice to one custodian': rotationTo(['Alice', 'Alice', 'Bo'], 2),
  'to one custodian': rotationTo(['Alice'], 1, { required: 1 }),
  "below the server's threshold": rotationTo(['Alice', 'Bo', 'Cleo'], 2, { required: 3 }),
  'one share in plaintext': rotationTo(['Erin'], 1, { recipients: [], requiresVerification: false }),
  'in plaintext': rotationTo(NEW_CUSTODIANS, 2, { recipients: [] }),
} satisfies Record<string, OperationFacts | undefined>;

const SHARES = ['current', 'previous', 'new', 'unlisted'] as const;
const BACKUPS = {
  own: { wallet: 'hot', node: 'north' },
  other: { wallet: 'hot', node: 'south' },
  unlisted: { wallet: 'cold', node: 'north' },
};

interface Case {
  readonly script: ScriptName;
  readonly task: TaskName;
  readonly share: ShareOrigin;
  readonly namespace: string | undefined;
  readonly review: ScriptReview;
  readonly seal: keyof typeof SEALS;
  readonly operation: keyof typeof OPERATIONS;
  readonly backup: keyof typeof BACKUPS;
}

/** A set of cases: a missing dimension allows every value. */
type Row = { readonly [K in keyof Case]?: readonly Case[K][] };

const keysOf = <T extends object>(object: T) => Object.keys(object) as (keyof T)[];
const CLUSTER: Row = { namespace: [undefined] };
const APPROVED: Row = { ...CLUSTER, review: ['reviewed', 'accepted'] };
const OWN_SERVERS: Row = { seal: ['shamir', 'auto', 'migrating', 'silent'] };
const RUNNING: Row = { operation: keysOf(OPERATIONS).filter((name) => name !== 'none' && name !== 'another nonce') };
const UNSEALS: TaskName[] = ['unseal one', 'unseal both'];
const NOT_EARLIER: ShareOrigin[] = ['current', 'new', 'unlisted'];

const rotationRows = (script: ScriptName, key: 'root' | 'recovery', seal: Case['seal']): Row[] => {
  const common: Row = { ...APPROVED, script: [script], seal: [seal], operation: ['to the script'] };
  return [
    { ...common, task: [`rotate ${key}`], share: ['current', 'unlisted'] },
    { ...common, task: [`verify ${key}`], share: ['new', 'unlisted'] },
    { ...common, task: [`drill ${key}`], share: NOT_EARLIER },
  ];
};
const drillRows = (row: Row): Row[] => {
  const common: Row = { ...row, share: ['current'], operation: ['to the roster', 'to two of the roster'] };
  return [
    { ...common, task: ['drill root'], seal: ['shamir'] },
    { ...common, task: ['drill recovery'], seal: ['auto'] },
  ];
};
const ANY_UNSEAL: Row = { ...OWN_SERVERS, task: [...UNSEALS, 'unseal a stranger'], namespace: ['team'] };

const HONEST: readonly Row[] = [
  { ...APPROVED, script: ['init', 'rotation', 'recovery key rotation'], task: ['decrypt'] },
  { ...CLUSTER, script: ['seal'], task: ['compare'] },
  { ...CLUSTER, script: ['wallet restore'], task: ['backup piece'], backup: ['own'] },
  { ...CLUSTER, script: ['node recovery'], task: ['backup pieces'], backup: ['own'] },
  { ...APPROVED, script: ['init'], task: UNSEALS, share: ['new', 'unlisted'] },
  { ...APPROVED, script: ['restore', 'recovery'], task: UNSEALS },
  { ...APPROVED, ...OWN_SERVERS, script: ['rotation'], task: UNSEALS, share: NOT_EARLIER },
  { ...CLUSTER, ...OWN_SERVERS, script: ['unseal', 'restart'], task: UNSEALS, share: NOT_EARLIER },
  { ...CLUSTER, ...OWN_SERVERS, script: ['unseal of one peer'], task: ['unseal one'], share: NOT_EARLIER },
  { ...CLUSTER, ...OWN_SERVERS, script: ['unseal with earlier shares'], task: UNSEALS },
  { ...ANY_UNSEAL, script: ['unseal', 'unseal of a namespace'], share: NOT_EARLIER },
  { ...ANY_UNSEAL, script: ['unseal with earlier shares'] },
  { ...APPROVED, ...OWN_SERVERS, ...RUNNING, script: ['root token'], task: ['root token'], share: NOT_EARLIER },
  { ...APPROVED, ...OWN_SERVERS, ...RUNNING, script: ['root token with earlier shares'], task: ['root token'] },
  {
    ...APPROVED,
    operation: ['one share in plaintext'],
    script: ['rotation with auto-unseal'],
    task: ['rotate root'],
    seal: ['auto'],
    share: NOT_EARLIER,
  },
  ...rotationRows('rotation', 'root', 'shamir'),
  ...rotationRows('recovery key rotation', 'recovery', 'auto'),
  ...drillRows({ ...CLUSTER, script: ['drill', 'restart'] }),
  ...drillRows({ ...APPROVED, script: ['restore'] }),
];

const isHonest = (one: Case): boolean =>
  HONEST.some((row) => keysOf(row).every((key) => (row[key] as readonly unknown[]).includes(one[key])));

function* listCases(script: ScriptName): Generator<Case> {
  for (const task of keysOf(TASKS))
    for (const share of SHARES)
      for (const namespace of [undefined, 'team', 'unknown'])
        for (const review of ['reviewed', 'accepted', 'unreviewed'] as const)
          for (const seal of keysOf(SEALS))
            for (const operation of keysOf(OPERATIONS))
              for (const backup of task.startsWith('backup piece') ? keysOf(BACKUPS) : (['own'] as const))
                yield { script, task, share, namespace, review, seal, operation, backup };
}

const scripts = new Map(
  keysOf(SCRIPT_FIELDS).map((name) => [name, parseRemoteScript(renderScript(SCRIPT_FIELDS[name]))]),
);

function decide(
  { script, task, share, namespace, review, seal, operation, backup }: Case,
  own: Partial<OwnFacts> = {},
): Decision {
  return decideShareUse(
    { task: TASKS[task], namespace },
    {
      script: scripts.get(script)!,
      review,
      share,
      roster: ROSTER,
      peers: ['one', 'two'],
      namespaces: ['team'],
      backup: BACKUPS[backup],
      backups: [{ wallet: 'customers', node: 'north' }, BACKUPS[backup]],
      ...own,
    },
    { seals: SEALS[seal], operation: OPERATIONS[operation] },
  );
}

const DRILL: Case = {
  script: 'drill',
  task: 'drill root',
  share: 'current',
  namespace: undefined,
  review: 'reviewed',
  seal: 'shamir',
  operation: 'to the roster',
  backup: 'own',
};

describe('the decision', () => {
  it.each(keysOf(SCRIPT_FIELDS))('allows exactly the honest requests of the script: %s', (script) => {
    const wrong: Case[] = [];
    let allowed = 0;
    for (const one of listCases(script)) {
      const isAllowed = 'allowed' in decide(one);
      if (isAllowed) allowed += 1;
      if (isAllowed !== isHonest(one)) wrong.push(one);
    }
    expect(wrong.slice(0, 3)).toEqual([]);
    expect(allowed).toBeGreaterThan(0);
  });

  it('needs every rule: each is the only one that refuses some dishonest request', () => {
    const decisive = new Set<string>();
    for (const script of ['drill', 'rotation', 'wallet restore'] as const) {
      for (const one of listCases(script)) {
        const decision = decide(one);
        if ('broken' in decision && decision.broken.length === 1) decisive.add(decision.broken.join());
      }
    }
    expect([...decisive].sort()).toEqual(Object.keys(RULES).sort());
  });

  it('refuses a drill without a roster of its own, or if that roster has no OpenPGP keys', () => {
    const keyless = { ...ROSTER, shares: ROSTER.shares.map(({ pgp: _, ...entry }) => entry) };
    for (const roster of [undefined, keyless])
      expect(decide(DRILL, { roster })).toEqual({ broken: ['drill-recipients'] });
  });

  it("tells a rotation's nonce from its verification's", () => {
    const own = {
      script: scripts.get('rotation')!,
      review: 'reviewed',
      share: 'unlisted',
      roster: ROSTER,
      peers: [],
      namespaces: [],
    } as const;
    const decideWith = (task: TaskName, nonces: Partial<OperationFacts>): Decision =>
      decideShareUse({ task: TASKS[task], namespace: undefined }, own, {
        seals: SEALS.shamir,
        operation: rotationTo(NEW_CUSTODIANS, 2, nonces),
      });
    expect(decideWith('verify root', { verificationNonce: '' })).toEqual({ broken: ['in-progress'] });
    expect(decideWith('rotate root', { nonce: 'another' })).toEqual({ broken: ['in-progress'] });
  });

  it('has the rules of the specification', () => {
    const page = readFileSync(join(import.meta.dirname, '../../../docs/remote-protocol.md'), 'utf8');
    const section = page.slice(page.indexOf('| rule '), page.indexOf('## Guarantees'));
    expect([...section.matchAll(/^\| `([a-z-]+)` /gm)].map(([, rule]) => rule)).toEqual(Object.keys(RULES));
  });
});

describe('the sentence that a custodian confirms', () => {
  it("marks a custodian whose key in the script is not the roster's", () => {
    const roster = { ...ROSTER, shares: ROSTER.shares.with(1, { ...ROSTER.shares[1]!, pgp: KEYS.Erin }) };
    const decision = decide(
      { ...DRILL, script: 'rotation', task: 'rotate root', operation: 'to the script' },
      { roster },
    );
    expect('allowed' in decision && describeShareUse(decision.allowed, 'prod')).toContain(
      'Alice, Bo (with a CHANGED key), Dana',
    );
  });

  it.each<[Partial<Case>, string]>([
    [{}, 'it would take all of Alice, Bo, Cleo to put'],
    [
      { script: 'rotation', task: 'rotate root', operation: 'to the script' },
      'any 2 of Alice, Bo, Dana (with a key that is NOT in your roster) control prod',
    ],
    [
      { script: 'rotation', task: 'verify root', operation: 'to the script', share: 'new' },
      'Your new share will be sent',
    ],
    [
      { script: 'rotation', task: 'rotate root', operation: 'to the script' },
      `read you their fingerprint. Dana: ${KEYS.Dana}`,
    ],
    [{ script: 'root token', task: 'root token' }, 'You are trusting one machine'],
    [{ script: 'init', task: 'unseal one', share: 'new' }, 'do not report who received the first shares'],
    [
      { script: 'restore', task: 'unseal both', share: 'previous' },
      'EARLIER generation will be sent to the servers of prod, to unseal one, two',
    ],
    [{ script: 'unseal', task: 'unseal a stranger', namespace: 'team' }, 'to unseal team.'],
  ])('says who can do what afterwards: %j', (changes, sentence) => {
    const decision = decide({ ...DRILL, ...changes });
    expect('allowed' in decision && describeShareUse(decision.allowed, 'prod')).toContain(sentence);
  });
});
