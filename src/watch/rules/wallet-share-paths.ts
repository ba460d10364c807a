import * as v from 'valibot';
import { type AuditEntry, getMountRelativePath } from '../../vault/audit/entry.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import { LruMap } from '../lru-map.ts';
import { getRequestMountPath, type WatchRule } from '../rule.ts';

/** The paths of an MPC node's envelopes, and of the parts of large ones, in a KV version 2 engine. */
const SHARE_PATH = /^(?:data|subkeys|metadata|delete|undelete|destroy)\/([a-z0-9-]+)\/(?:envelopes|(parts)\/[^/]+)$/;
const MAX_STORES = 5000;

export interface WalletShareAccess {
  readonly wallet: string;
  /** The mount with its namespace, which belongs to one MPC node. */
  readonly store: string;
}

export const hasMpcNodePolicy = ({ auth }: AuditEntry, wallet: string): boolean =>
  auth?.policies?.some((one) => one.startsWith(`quorate-shares-${wallet}-`) && !one.endsWith('-operator')) ?? false;

/** Distinguishes the key shares of wallets from other KV secrets that are named `envelopes`. */
export class WalletSharePathDetector implements WatchRule {
  readonly #wallets: readonly string[];
  /** Whether a store holds shares, by store and wallet, as far as entries have shown it. */
  readonly #holdsShares = new LruMap(MAX_STORES, v.boolean());
  readonly save = this.#holdsShares.memory.save;
  readonly restore = this.#holdsShares.memory.restore;

  /** @param wallets the wallets in `quorate.yaml`. */
  constructor(wallets: readonly string[] = []) {
    this.#wallets = wallets;
  }

  /** Reports nothing. This class is a rule only so that its state is saved. */
  see(): void {
    // `find` learns from the entries.
  }

  /** Returns the share that a request is for. Without any evidence, and without known wallets, the path alone decides. */
  find(entry: AuditEntry): WalletShareAccess | undefined {
    const { path, mount_type: type = 'kv' } = entry.request;
    if (type !== 'kv' || !(path.endsWith('/envelopes') || path.includes('/parts/'))) return undefined;
    const [, wallet, parts] = SHARE_PATH.exec(getMountRelativePath(entry)) ?? [];
    if (wallet === undefined) return undefined;
    const store = getRequestMountPath(entry);
    const key = `${store} ${wallet}`;
    const evidence = hasMpcNodePolicy(entry, wallet) || (parts === undefined ? hasEnvelopes(entry) : undefined);
    // Once a store is known to hold shares, overwriting them does not change that.
    if (evidence !== undefined && this.#holdsShares.peek(key) !== true) this.#holdsShares.set(key, evidence);
    const isLikely = parts === undefined && this.#wallets.length === 0;
    const isShare = this.#wallets.includes(wallet) || (this.#holdsShares.peek(key) ?? isLikely);
    return isShare ? { wallet, store } : undefined;
  }
}

/**
 * Reports whether a secret has share envelopes, by its field names, which are logged in plaintext. Returns undefined if
 * the entry does not show the secret.
 */
function hasEnvelopes({ request, response }: AuditEntry): boolean | undefined {
  const secret = response?.data?.['data'] ?? request.data?.['data'];
  if (!isRecord(secret)) return undefined;
  const { envelopes } = secret;
  return Array.isArray(envelopes) && envelopes.every((one) => isRecord(one) && 'signature' in one);
}
