import { QuorateError } from '../../core/errors.ts';
import { apiCall, type ApiCall, readPath } from '../../vault/api/node-vault-commands.ts';
import type { HttpMethod, VaultResponse, PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import {
  isKeyOperationAlreadyInProgress,
  fetchRekeyOrGenerateRootStatus,
  type RekeyOrGenerateRootStatus,
  parseRekeyOrGenerateRootStatus,
  requestKeyOperationStart,
} from './rekey-and-generate-root-responses.ts';
import { cancelKeyOperation } from './rekey-and-generate-root-client.ts';

export type KeyRotationKind = 'rotate-root-key' | 'rotate-recovery-key';

export interface RotationRequest {
  readonly shares: number;
  readonly threshold: number;
  /** Base64 of binary OpenPGP public keys, one per share, in order. */
  readonly pgpKeys: readonly string[];
  /** Whether the server keeps a copy of the encrypted shares until it is deleted. */
  readonly backup: boolean;
  /** For a root key with auto-unseal: no share is issued, and verification is refused (OpenBao 2.7.2: 400). */
  readonly issuesNothing?: boolean;
}

/** The server's backup of the encrypted shares: base64 OpenPGP messages, by lower-case key fingerprint. */
interface Backup {
  /** The nonce of the rotation that issued the shares. A cancelled rotation leaves invalid shares behind. */
  readonly nonce: string;
  readonly shares: ReadonlyMap<string, readonly string[]>;
}

/**
 * A root key or recovery key rotation on one server: OpenBao's `rotate/*` or Vault's `rekey/*`. Its state exists only
 * in that server's memory. Verification is always required if shares are issued.
 */
export class RotationOperation {
  readonly session: PeerSession;
  readonly purpose: KeyRotationKind;
  readonly path: string;

  private constructor(session: PeerSession, purpose: KeyRotationKind, path: string) {
    this.purpose = purpose;
    this.session = session;
    this.path = path;
  }

  static async on(session: PeerSession, purpose: KeyRotationKind): Promise<RotationOperation> {
    return new RotationOperation(session, purpose, await session.peer.endpoint(purpose));
  }

  get peer(): string {
    return this.session.peer.name;
  }

  /** @throws QuorateError `denied`, `sealed`, `server-error` (also if the seal has no shares of this kind). */
  async status(): Promise<RekeyOrGenerateRootStatus> {
    return parseRekeyOrGenerateRootStatus(
      await this.#requestOrThrow(...apiCall('readRotationStatus', { operation: this.path })),
    );
  }

  /**
   * Starts the rotation. After a lost response, use `status` to find out whether it started.
   * @throws QuorateError as `status`; transport errors; `ceremony-locked` if another rotation is in progress.
   */
  async start(request: RotationRequest): Promise<RekeyOrGenerateRootStatus & { readonly replyText: string }> {
    const { shares, threshold, pgpKeys, backup, issuesNothing } = request;
    const shareFields = issuesNothing === true ? {} : { pgp_keys: pgpKeys, backup, require_verification: true };
    const body = { secret_shares: shares, secret_threshold: threshold, ...shareFields };
    const path = readPath('readRotationStatus', { operation: this.path });
    const response = await requestKeyOperationStart(this.session, path, body);
    if (isKeyOperationAlreadyInProgress(response)) {
      throw new QuorateError('ceremony-locked', `another client has just started a key operation on ${this.peer}`, {
        hint: 'That operation was not cancelled. Find out who started it, and resume the ceremony when it has finished.',
      });
    }
    return { ...parseRekeyOrGenerateRootStatus(this.#requireSuccess('PUT', path, response)), replyText: response.text };
  }

  /** Cancels the rotation and its verification, as `cancelKeyOperation` does. The old shares stay valid. */
  cancel(nonce: string): Promise<RekeyOrGenerateRootStatus | undefined> {
    return cancelKeyOperation(this.session, readPath('readRotationStatus', { operation: this.path }), nonce);
  }

  /** Reports whether the rotation with this nonce is awaiting verification. */
  async holds(nonce: string): Promise<boolean> {
    const status = await this.status();
    return status.started && status.nonce === nonce && status.verificationNonce !== '';
  }

  /** Returns the status of the pending verification, or undefined if there is none. */
  verification(): Promise<RekeyOrGenerateRootStatus | undefined> {
    return fetchRekeyOrGenerateRootStatus(this.session, readPath('readVerificationStatus', { operation: this.path }));
  }

  /** Returns the server's backup of the new shares, or undefined if there is none. */
  async backup(): Promise<Backup | undefined> {
    const [method, path] = this.#backupCalls().read;
    const response = await this.session.request(method, path);
    const hasNoBackup = response.errors.some((line) => line.includes('no backed-up keys'));
    if (response.status === 404 || hasNoBackup) return undefined;
    if (response.status !== 200) throw toResponseError(this.peer, `GET ${path}`, response);
    const { nonce, keys_base64: keys } = getResponseData(response);
    const entries = typeof keys === 'object' && keys !== null ? Object.entries(keys) : [];
    return {
      nonce: typeof nonce === 'string' ? nonce : '',
      shares: new Map(
        entries.map(([fingerprint, list]) => [fingerprint.toLowerCase(), Array.isArray(list) ? list.map(String) : []]),
      ),
    };
  }

  async deleteBackup(): Promise<void> {
    await this.#requestOrThrow(...this.#backupCalls().delete);
  }

  #backupCalls(): { readonly read: ApiCall<'GET'>; readonly delete: ApiCall<'DELETE'> } {
    const params = { operation: this.path };
    // Vault's paths are irregular: sys/rekey/backup, sys/rekey/recovery-key-backup.
    return this.path === 'sys/rekey-recovery-key'
      ? { read: apiCall('readRecoveryShareBackup'), delete: apiCall('deleteRecoveryShareBackup') }
      : { read: apiCall('readShareBackup', params), delete: apiCall('deleteShareBackup', params) };
  }

  async #requestOrThrow(method: HttpMethod, path: string, body?: unknown): Promise<VaultResponse> {
    return this.#requireSuccess(method, path, await this.session.request(method, path, body));
  }

  #requireSuccess(method: HttpMethod, path: string, response: VaultResponse): VaultResponse {
    if (response.status >= 200 && response.status < 300) return response;
    throw toResponseError(this.peer, `${method} ${path}`, response);
  }
}
