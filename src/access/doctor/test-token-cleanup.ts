import { QuorateError } from '../../core/errors.ts';
import { apiCall, listPath } from '../../vault/api/node-vault-commands.ts';
import type { VaultRequestOptions, ClusterSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { type ResponseFields, getResponseData } from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';

const MAX_CONCURRENT_LOOKUPS = 8;

/** Tracks and revokes test tokens, identified by accessor or by a marker in their metadata. */
export class TestTokenRevoker {
  readonly #session: ClusterSession;
  /** Marker that only these tokens have in their metadata, as `key` or as a certificate's serial number. */
  readonly mark: string;
  readonly #accessors = new Set<string>();
  #sentCount = 0;

  constructor(session: ClusterSession, mark: string) {
    this.#session = session;
    this.mark = mark;
  }

  /**
   * Options for a request that creates a token. Retries are safe if the token has the marker, by which `end` finds a
   * token whose response was lost.
   */
  get options(): VaultRequestOptions {
    return {
      repeatable: true,
      onSent: () => {
        this.#sentCount += 1;
      },
    };
  }

  add(accessor: string): void {
    this.#accessors.add(accessor);
  }

  /** Records that the server rejected a request, which therefore created no token. */
  refused(): void {
    // A login can also fail before its request is sent.
    if (this.hasLostResponses) this.#sentCount -= 1;
  }

  /** Whether a request may have created a token whose accessor is not known. */
  get hasLostResponses(): boolean {
    return this.#sentCount > this.#accessors.size;
  }

  /**
   * Revokes all test tokens and verifies that they no longer exist.
   * @returns the number of tokens.
   * @throws QuorateError `denied`, `server-error`; `lease-unrevoked` if one remains valid.
   */
  async end(): Promise<number> {
    if (this.hasLostResponses) for (const one of await this.#findLostTokens()) this.add(one);
    for (const accessor of this.#accessors) {
      const [method, path] = apiCall('tokenRevokeAccessor');
      const reply = await this.#session.request(method, path, { accessor }, { repeatable: true });
      if ((await this.#readMetadata(accessor)) === undefined) continue;
      if (reply.status >= 300) throw toResponseError('the server', `POST ${path}`, reply);
      throw new QuorateError('lease-unrevoked', `token ${accessor} was revoked but still exists on the server`, {
        hint: `Revoke it: ${getVaultCliName()} token revoke -accessor ${accessor}`,
      });
    }
    return this.#accessors.size;
  }

  async #findLostTokens(): Promise<readonly string[]> {
    const queue = [...(await this.#session.list(listPath('tokenAccessors')))];
    const matches: string[] = [];
    const lookUpQueued = async (): Promise<void> => {
      for (let one = queue.pop(); one !== undefined; one = queue.pop()) {
        const { key, serial_number: serial } = (await this.#readMetadata(one)) ?? {};
        if (key === this.mark || serial === this.mark) matches.push(one);
      }
    };
    await Promise.all(Array.from({ length: MAX_CONCURRENT_LOOKUPS }, lookUpQueued));
    return matches;
  }

  /** Returns a token's metadata, or undefined if the token has expired or was revoked. */
  async #readMetadata(accessor: string): Promise<ResponseFields | undefined> {
    const [method, path] = apiCall('tokenLookupAccessor');
    const reply = await this.#session.request(method, path, { accessor }, { repeatable: true });
    if (reply.status === 200) return (getResponseData(reply)['meta'] ?? {}) as ResponseFields;
    // 400 `invalid accessor`; 403 `bad token` for an accessor whose token is gone (both servers).
    const isGone = reply.errors.some((line) => /invalid accessor|bad token/.test(line));
    if (reply.status === 404 || isGone) return undefined;
    throw toResponseError('the server', `POST ${path}`, reply);
  }
}
