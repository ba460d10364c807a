import { QuorateError } from '../../core/errors.ts';
import { apiCall, listPath } from '../../vault/api/commands.ts';
import type { VaultRequestOptions, ClusterSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { type ResponseFields, getResponseData } from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';

const MAX_CONCURRENT_LOOKUPS = 8;

/** Tokens that are made to be looked at, and ended. They are known by their accessors, or by a mark in their metadata. */
export class TestTokenRevoker {
  readonly #session: ClusterSession;
  /** In the metadata of each of them, and of no other token: `key`, or the serial number of a certificate. */
  readonly mark: string;
  readonly #accessors = new Set<string>();
  #sent = 0;

  constructor(session: ClusterSession, mark: string) {
    this.#session = session;
    this.mark = mark;
  }

  /** For the request that makes one. It may be sent again: a token whose reply is lost is found at the end. */
  get options(): VaultRequestOptions {
    return {
      repeatable: true,
      onSent: () => {
        this.#sent += 1;
      },
    };
  }

  add(accessor: string): void {
    this.#accessors.add(accessor);
  }

  /** The server refused to make one. */
  refused(): void {
    this.#sent -= 1;
  }

  /**
   * Revokes them all, and sees that the server knows them no more.
   * @returns how many there were. @throws QuorateError `denied`, `server-error`; `lease-unrevoked` when one lives on.
   */
  async end(): Promise<number> {
    if (this.#sent > this.#accessors.size) for (const one of await this.#findLost()) this.add(one);
    for (const accessor of this.#accessors) {
      const [method, path] = apiCall('tokenRevokeAccessor');
      const reply = await this.#session.request(method, path, { accessor }, { repeatable: true });
      if ((await this.#metadataOf(accessor)) === undefined) continue;
      if (reply.status >= 300) throw toResponseError('the server', `POST ${path}`, reply);
      throw new QuorateError('lease-unrevoked', `token ${accessor} was revoked but still exists on the server`, {
        hint: `Revoke it: ${getVaultCliName()} token revoke -accessor ${accessor}`,
      });
    }
    return this.#accessors.size;
  }

  async #findLost(): Promise<readonly string[]> {
    const waiting = [...(await this.#session.list(listPath('tokenAccessors')))];
    const found: string[] = [];
    const look = async (): Promise<void> => {
      for (let one = waiting.pop(); one !== undefined; one = waiting.pop()) {
        const { key, serial_number: serial } = (await this.#metadataOf(one)) ?? {};
        if (key === this.mark || serial === this.mark) found.push(one);
      }
    };
    await Promise.all(Array.from({ length: MAX_CONCURRENT_LOOKUPS }, look));
    return found;
  }

  /** Undefined for a token that has ended. */
  async #metadataOf(accessor: string): Promise<ResponseFields | undefined> {
    const [method, path] = apiCall('tokenLookupAccessor');
    const reply = await this.#session.request(method, path, { accessor }, { repeatable: true });
    if (reply.status === 200) return (getResponseData(reply)['meta'] ?? {}) as ResponseFields;
    // 400 `invalid accessor`; 403 `bad token` for an accessor whose token is gone (both servers).
    const isGone = reply.errors.some((line) => /invalid accessor|bad token/.test(line));
    if (reply.status === 404 || isGone) return undefined;
    throw toResponseError('the server', `POST ${path}`, reply);
  }
}
