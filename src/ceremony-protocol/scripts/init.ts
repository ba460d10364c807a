import * as v from 'valibot';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  custodianSchema,
  pgpKeySchema,
  type ScriptFormat,
  validateParticipants,
  validateShareCounts,
} from './common-fields.ts';
import { ceremonyAuthSchema } from './auth-method-schema.ts';
import { CEREMONY_LOCK_LOCATION } from '../cluster/ceremony-lock-location.ts';
import { buildCustodianTokenRoleAndPolicyRequests } from '../tickets/custodian-token-role.ts';
import { apiWriteSchema, type ApiWrite } from './api-write-schema.ts';

/** Schema of an init script: the custodians, the initial writes and the ceremony credentials. */
const initScriptSchema = v.strictObject({
  'ceremony': v.literal('init'),
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  'shares': v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255)),
  'threshold': v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255)),
  'custodians': v.pipe(v.array(custodianSchema), v.minLength(1)),
  'root-token': v.optional(v.strictObject({ pgp: pgpKeySchema })),
  'first-writes': v.optional(v.array(apiWriteSchema), []),
  'ceremony-login': v.optional(ceremonyAuthSchema),
  /** Adds the token role that issues tickets to remote custodians, and lets the ceremony credentials use it. */
  'remote-custodians': v.optional(v.boolean()),
  /** For testing only: stores the shares and root token in plaintext, in files with mode 0600. */
  'insecure-plain-shares': v.optional(v.boolean(), false),
  'audit': v.optional(v.picklist(['required', 'none']), 'required'),
});

export type InitScript = v.InferOutput<typeof initScriptSchema>;

/** Checks that every recipient has an OpenPGP key, or that none has and the script sets `insecure-plain-shares`. */
function validatePgpKeys(script: InitScript): string[] {
  const keyless = script.custodians.filter(({ pgp }) => pgp === undefined).map(({ name }) => name);
  if (script['insecure-plain-shares']) {
    const hasKeys = keyless.length < script.custodians.length || script['root-token'] !== undefined;
    return hasKeys
      ? ['insecure-plain-shares cannot be combined with OpenPGP keys; remove the setting or the keys']
      : [];
  }
  return [
    ...keyless.map((name) => `${name} has no OpenPGP key, so their share would leave the server in plaintext`),
    ...(script['root-token'] === undefined && script.namespace === undefined
      ? ['root-token in the ceremony script has no OpenPGP key to encrypt the initial root token to']
      : []),
  ];
}

/** Script keys that do not apply to a namespace: it has no root token, and its parent's tokens are valid in it. */
const CLUSTER_ONLY_KEYS = ['root-token', 'ceremony-login'] as const;

function validateNamespaceInit(script: InitScript): readonly string[] {
  if (script.namespace === undefined) return [];
  return CLUSTER_ONLY_KEYS.filter((entry) => script[entry] !== undefined).map(
    (entry) =>
      `${entry} cannot be combined with namespace: a namespace has no root token, and is managed with its parent's tokens`,
  );
}

/** Returns the writes that `remote-custodians` adds to an init script. */
export function buildCustodianTokenRoleRequests(script: InitScript): readonly ApiWrite[] {
  return script['remote-custodians'] === true
    ? buildCustodianTokenRoleAndPolicyRequests(CEREMONY_LOCK_LOCATION.mount)
    : [];
}

function validateRemoteCustodians(script: InitScript): readonly string[] {
  if (script['remote-custodians'] === true && script.namespace !== undefined) {
    return [
      'remote-custodians cannot be combined with namespace: the token role for custodians does not cover namespaces',
    ];
  }
  return buildCustodianTokenRoleRequests(script)
    .filter(({ path }) => script['first-writes'].some((one) => one.path === path))
    .map(({ path }) => `first-writes: the remote-custodians setting already writes ${path}; remove one of the two`);
}

export const INIT_FORMAT: ScriptFormat<InitScript> = {
  name: 'init',
  schema: initScriptSchema,
  faults: (script) => [
    ...validateParticipants(script, script.custodians),
    ...validateShareCounts(script),
    ...validatePgpKeys(script),
    ...validateNamespaceInit(script),
    ...validateRemoteCustodians(script),
  ],
};
