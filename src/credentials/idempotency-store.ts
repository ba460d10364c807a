import { createHash } from 'node:crypto';
import { QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import { apiCall } from '../vault/api/node-vault-commands.ts';
import { toResponseError } from '../vault/responses/errors.ts';
import { type ResponseFields, getResponseData } from '../vault/responses/parse.ts';
import { createVaultResource, type PolicyRule, type VaultResource } from '../vault/setup/resource.ts';
import {
  type VaultRequester,
  readKvV2Entry,
  checkAndSetKvV2Entry,
  type KvV2Location,
} from '../vault/kv/check-and-set.ts';

/** The mounts that store and encrypt idempotency entries, shared by all credential types. */
const STORE_MOUNTS = { kv: 'quorate-db', transit: 'quorate-transit' } as const;

/** Returns the Vault resources that setup creates for the idempotency store. */
export const idempotencyStoreVaultResources = (): readonly VaultResource[] => [
  { path: `sys/mounts/${STORE_MOUNTS.kv}`, data: { type: 'kv', options: { version: '2' } }, kind: 'mount' },
  // Keep no old versions, and require check-and-set on every write.
  createVaultResource(`${STORE_MOUNTS.kv}/config`, { max_versions: 1, cas_required: true }),
  { path: `sys/mounts/${STORE_MOUNTS.transit}`, data: { type: 'transit' }, kind: 'mount' },
];

const ENTITY_ID_TEMPLATE = '{{identity.entity.id}}';

/** Returns the policy rules that give a token access to the idempotency entries of its own entity only. */
export const idempotencyStorePolicyRules = (): readonly PolicyRule[] => [
  [`${STORE_MOUNTS.kv}/data/${ENTITY_ID_TEMPLATE}/*`, 'create', 'update', 'read'],
  [`${STORE_MOUNTS.kv}/metadata/${ENTITY_ID_TEMPLATE}`, 'list'],
  [`${STORE_MOUNTS.kv}/metadata/${ENTITY_ID_TEMPLATE}/*`, 'read', 'list', 'delete'],
  [`${STORE_MOUNTS.transit}/encrypt/${ENTITY_ID_TEMPLATE}`, 'create', 'update'],
  [`${STORE_MOUNTS.transit}/decrypt/${ENTITY_ID_TEMPLATE}`, 'update'],
];

/** The stored entry of an idempotency key. Only `box` holds secrets, and it is encrypted by the transit engine. */
export interface IdempotencyEntry {
  /**
   * `claimed`: a job is about to request a credential. `issued`: `box` holds the credential. `ended`: there is no
   * credential.
   */
  readonly state: 'claimed' | 'issued' | 'ended';
  /** A random ID by which a job recognises its own write. */
  readonly claim: string;
  readonly box: string;
}

/** An entry with its KV version, which is 0 if the entry was never written. */
export interface VersionedIdempotencyEntry {
  readonly version: number;
  readonly entry: IdempotencyEntry | undefined;
}

const SETUP_HINT =
  'Run quorate db setup with idempotency: true to create the mounts and policies that idempotency keys need.';

/** Storage for one idempotency key of one entity. A token can read and write only its own entity's entries. */
export class IdempotencyStore {
  readonly #requester: VaultRequester;
  readonly #entity: string;
  readonly #location: KvV2Location;
  readonly #hint: string;

  private constructor(requester: VaultRequester, entity: string, path: string, hint: string) {
    this.#requester = requester;
    this.#entity = entity;
    this.#location = { mount: STORE_MOUNTS.kv, path, hint };
    this.#hint = hint;
  }

  /**
   * Opens the entry of an idempotency key.
   * @param keyParts the key and its purpose. They may be sensitive, so only their hash is stored.
   * @param hint the error hint for a missing store.
   * @throws QuorateError `usage` if the token has no entity (it was not issued by an auth method).
   */
  static async open(
    requester: VaultRequester,
    keyParts: readonly string[],
    hint = SETUP_HINT,
  ): Promise<IdempotencyStore> {
    const [method, path] = apiCall('tokenLookupSelf');
    const response = await requester.request(method, path);
    if (response.status !== 200) throw toResponseError('the server', `GET ${path}`, response);
    const entity = getResponseData(response)['entity_id'];
    if (typeof entity !== 'string' || entity === '') {
      throw new QuorateError(
        'usage',
        'idempotency keys need a token with an identity entity, and this token has none',
        {
          hint: 'Log in with an auth method such as AppRole or JWT. Root tokens and manually created tokens have no entity.',
        },
      );
    }
    const name = createHash('sha256').update(JSON.stringify(keyParts)).digest('hex');
    return new IdempotencyStore(requester, entity, `${entity}/${name}`, hint);
  }

  /** @throws QuorateError as `readKvV2Entry`. */
  async read(): Promise<VersionedIdempotencyEntry> {
    const { version, data } = await readKvV2Entry(this.#requester, this.#location);
    if (data === undefined) return { version, entry: undefined };
    const { state, claim, box } = data as ResponseFields;
    const isValidState = state === 'claimed' || state === 'issued' || state === 'ended';
    if (!isValidState || typeof claim !== 'string' || typeof box !== 'string') {
      throw new QuorateError('server-response', `${this.#location.path} contains data that quorate did not write`);
    }
    return { version, entry: { state, claim, box } };
  }

  /**
   * Replaces version `version`, which is destroyed because the mount keeps only one version. After a lost response,
   * reads the entry to learn the outcome.
   * @returns false if another job wrote first.
   */
  async replace(version: number, entry: IdempotencyEntry): Promise<boolean> {
    return checkAndSetKvV2Entry(this.#requester, this.#location, version, entry);
  }

  /**
   * Encrypts `content` with the entity's transit key.
   * @throws QuorateError as `toResponseError`.
   */
  async seal(content: unknown): Promise<string> {
    const plaintext = Secret.fromText(Buffer.from(JSON.stringify(content)).toString('base64'));
    try {
      const path = `${STORE_MOUNTS.transit}/encrypt/${this.#entity}`;
      const response = await this.#requester.request('POST', path, { plaintext }, { repeatable: true });
      const { ciphertext: box } = getResponseData(response);
      if (response.status !== 200 || typeof box !== 'string')
        throw toResponseError('the server', `POST ${path}`, response, this.#hint);
      return box;
    } finally {
      plaintext.wipe();
    }
  }

  /**
   * Decrypts the output of `seal`.
   * @throws QuorateError as `toResponseError`.
   */
  async unseal(box: string): Promise<ResponseFields> {
    const path = `${STORE_MOUNTS.transit}/decrypt/${this.#entity}`;
    const response = await this.#requester.request('POST', path, { ciphertext: box }, { repeatable: true });
    const { plaintext: text } = getResponseData(response);
    if (response.status !== 200 || typeof text !== 'string')
      throw toResponseError('the server', `POST ${path}`, response, this.#hint);
    try {
      return JSON.parse(Buffer.from(text, 'base64').toString()) as ResponseFields;
    } catch {
      throw new QuorateError('server-response', `${path} returned data that quorate did not write`);
    }
  }
}
