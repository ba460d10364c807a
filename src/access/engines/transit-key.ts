import { formatDuration } from '../../core/duration.ts';
import { QuorateError } from '../../core/errors.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { ResourceChange } from '../../vault/setup/diff.ts';
import {
  createUnchangedPlanEntry,
  createResourceAndVerify,
  createResourceChangeWithCallback,
} from './setup-plan-helpers.ts';
import type { TransitKeyConfig } from './schema.ts';

interface LiveKey {
  readonly type: string;
  readonly exportable: boolean;
  readonly allow_plaintext_backup: boolean;
  readonly deletion_allowed: boolean;
  /** Seconds; 0 for never. */
  readonly auto_rotate_period: number;
}

export const transitKeyPath = ({ mount, name }: TransitKeyConfig): string => `${mount}/keys/${name}`;

const describeRotation = (seconds: number): string =>
  seconds === 0 ? 'no automatic rotation' : `rotated every ${formatDuration(seconds)}`;

/**
 * Plans a transit key. An existing key keeps its type and key material: only its rotation period is updated, and
 * deletion is disallowed.
 * @throws QuorateError `preflight-failed` if the key has another type or is exportable, which cannot be undone.
 */
export async function planTransitKey(
  session: PeerSession,
  key: TransitKeyConfig,
  signal: AbortSignal,
): Promise<ResourceChange> {
  const path = transitKeyPath(key);
  const readKey = async (): Promise<LiveKey | null> => (await session.read(path, { signal })) as LiveKey | null;
  const { type, 'rotate-every': rotationSeconds = 0 } = key;
  const existing = await readKey();
  if (existing === null) {
    return createResourceChangeWithCallback({
      path,
      lines: [`+ a non-exportable transit key: ${type}, ${describeRotation(rotationSeconds)}`],
      make: (applySignal) => {
        const body = {
          type,
          exportable: false,
          allow_plaintext_backup: false,
          auto_rotate_period: `${rotationSeconds}s`,
        };
        return createResourceAndVerify(
          session,
          { path, body, isApplied: async () => (await readKey()) !== null },
          applySignal,
        );
      },
    });
  }
  if (existing.type !== type) {
    throw new QuorateError(
      'preflight-failed',
      `${path} has type ${existing.type}, but the setup file specifies ${type}`,
      {
        hint: "A key's type cannot be changed. Correct the file, or use a new key name.",
      },
    );
  }
  if (existing.exportable || existing.allow_plaintext_backup) {
    throw new QuorateError('preflight-failed', `the key ${path} is exportable, which cannot be undone`, {
      hint: 'Use a new key name in the setup file, and re-encrypt existing data with the new key.',
    });
  }
  const matchesSetup = (one: LiveKey | null): boolean =>
    one?.auto_rotate_period === rotationSeconds && !one.deletion_allowed;
  if (matchesSetup(existing)) return createUnchangedPlanEntry(path);
  const deletable = existing.deletion_allowed ? ', deletion allowed' : '';
  return createResourceChangeWithCallback({
    path,
    state: 'changed',
    lines: [`- ${describeRotation(existing.auto_rotate_period)}${deletable}`, `+ ${describeRotation(rotationSeconds)}`],
    make: (applySignal) => {
      const body = { auto_rotate_period: `${rotationSeconds}s`, deletion_allowed: false };
      return createResourceAndVerify(
        session,
        { path: `${path}/config`, body, isApplied: async () => matchesSetup(await readKey()) },
        applySignal,
      );
    },
  });
}
