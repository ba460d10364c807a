import { createHash } from 'node:crypto';
import { QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import { apiCall } from '../vault/api/commands.ts';
import { toResponseError } from '../vault/responses/errors.ts';
import { type ResponseFields, getResponseData } from '../vault/responses/parse.ts';
import { createVaultResource, type PolicyRule, type VaultResource } from '../vault/setup/resource.ts';
import {
  type VaultRequester,
  readKvV2Entry,
  checkAndSetKvV2Entry,
  type KvV2Location,
} from '../vault/kv/check-and-set.ts';

/** Where the records of idempotency keys are, and what encrypts them. The same for all that quorate issues. */
const STORE = { kv: 'quorate-db', transit: 'quorate-transit' } as const;

/** What a setup makes for it. */
export const idempotencyStoreVaultResources = (): readonly VaultResource[] => [
  { path: `sys/mounts/${STORE.kv}`, data: { type: 'kv', options: { version: '2' } }, kind: 'mount' },
  // What a record replaces is lost; a writer must know what it replaces.
  createVaultResource(`${STORE.kv}/config`, { max_versions: 1, cas_required: true }),
  { path: `sys/mounts/${STORE.transit}`, data: { type: 'transit' }, kind: 'mount' },
];

const OWN = '{{identity.entity.id}}';

/** What a login needs to keep records: it reaches those of its own identity, and no other. */
export const idempotencyStorePolicyRules = (): readonly PolicyRule[] => [
  [`${STORE.kv}/data/${OWN}/*`, 'create', 'update', 'read'],
  [`${STORE.kv}/metadata/${OWN}`, 'list'],
  [`${STORE.kv}/metadata/${OWN}/*`, 'read', 'list', 'delete'],
  [`${STORE.transit}/encrypt/${OWN}`, 'create', 'update'],
  [`${STORE.transit}/decrypt/${OWN}`, 'update'],
];

/** What is kept for a key. Nothing in it is secret but `box`, which the server's transit engine encrypted. */
export interface IdempotencyEntry {
  /** `claimed`: somebody is about to ask for a credential. `issued`: it is in the box. `ended`: there is none. */
  readonly state: 'claimed' | 'issued' | 'ended';
  /** Random, to know one's own writing again. */
  readonly claim: string;
  readonly box: string;
}

/** Version 0 where nothing was ever written. */
export interface IdempotencyEntryWithKvVersion {
  readonly version: number;
  readonly entry: IdempotencyEntry | undefined;
}

const HINT =
  'Run quorate db setup with idempotency: true to create the mounts and policies that idempotency keys need.';

/** The entry of one key of one identity: a login reads and writes those of its own entity, and no other. */
export class IdempotencyStore {
  readonly #caller: VaultRequester;
  readonly #entity: string;
  readonly #place: KvV2Location;
  readonly #hint: string;

  private constructor(caller: VaultRequester, entity: string, path: string, hint: string) {
    this.#caller = caller;
    this.#entity = entity;
    this.#place = { mount: STORE.kv, path, hint };
    this.#hint = hint;
  }

  /**
   * @param of the key, and what it is for. They are not stored, and may say more than a name should: a hash of them is.
   * @param hint what to do where there is no store.
   * @throws QuorateError `usage` for a login without an identity (a token that nobody logged in for).
   */
  static async open(caller: VaultRequester, of: readonly string[], hint = HINT): Promise<IdempotencyStore> {
    const [method, path] = apiCall('tokenLookupSelf');
    const reply = await caller.request(method, path);
    if (reply.status !== 200) throw toResponseError('the server', `GET ${path}`, reply);
    const entity = getResponseData(reply)['entity_id'];
    if (typeof entity !== 'string' || entity === '') {
      throw new QuorateError(
        'usage',
        'idempotency keys need a token with an identity entity, and this token has none',
        {
          hint: 'Log in with an auth method such as AppRole or JWT. Root tokens and manually created tokens have no entity.',
        },
      );
    }
    const name = createHash('sha256').update(JSON.stringify(of)).digest('hex');
    return new IdempotencyStore(caller, entity, `${entity}/${name}`, hint);
  }

  /** @throws QuorateError as `readKvV2Entry`. */
  async read(): Promise<IdempotencyEntryWithKvVersion> {
    const { version, data } = await readKvV2Entry(this.#caller, this.#place);
    if (data === undefined) return { version, entry: undefined };
    const { state, claim, box } = data as ResponseFields;
    const known = state === 'claimed' || state === 'issued' || state === 'ended';
    if (!known || typeof claim !== 'string' || typeof box !== 'string') {
      throw new QuorateError('server-response', `${this.#place.path} contains data that quorate did not write`);
    }
    return { version, entry: { state, claim, box } };
  }

  /**
   * Replaces version `version`; what it replaces is destroyed, as the mount keeps one version.
   * @returns whether it did: false when somebody else was faster. A lost reply is settled by reading.
   */
  async replace(version: number, entry: IdempotencyEntry): Promise<boolean> {
    return checkAndSetKvV2Entry(this.#caller, this.#place, version, entry);
  }

  /** @throws QuorateError as `refusal`. */
  async seal(content: unknown): Promise<string> {
    const plaintext = Secret.fromText(Buffer.from(JSON.stringify(content)).toString('base64'));
    try {
      const path = `${STORE.transit}/encrypt/${this.#entity}`;
      const reply = await this.#caller.request('POST', path, { plaintext }, { repeatable: true });
      const { ciphertext: box } = getResponseData(reply);
      if (reply.status !== 200 || typeof box !== 'string')
        throw toResponseError('the server', `POST ${path}`, reply, this.#hint);
      return box;
    } finally {
      plaintext.wipe();
    }
  }

  /** What `seal` was given. @throws QuorateError as `refusal`. */
  async unseal(box: string): Promise<ResponseFields> {
    const path = `${STORE.transit}/decrypt/${this.#entity}`;
    const reply = await this.#caller.request('POST', path, { ciphertext: box }, { repeatable: true });
    const { plaintext: text } = getResponseData(reply);
    if (reply.status !== 200 || typeof text !== 'string')
      throw toResponseError('the server', `POST ${path}`, reply, this.#hint);
    try {
      return JSON.parse(Buffer.from(text, 'base64').toString()) as ResponseFields;
    } catch {
      throw new QuorateError('server-response', `${path} returned data that quorate did not write`);
    }
  }
}
