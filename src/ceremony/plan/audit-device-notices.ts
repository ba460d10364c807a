import { type PreflightFinding, preflightNotice } from '../preflight/findings.ts';

/*
 * A new audit device is tested only on the active node, and a standby that cannot open it never becomes active (Vault
 * 2.0.1). The only test through the API is a failover, which interrupts service, so it is left to the operators.
 */

interface Write {
  readonly path: string;
  readonly data?: Readonly<Record<string, unknown>>;
}

/** Values of `file_path` that open no file. */
const BUILT_IN_TARGETS: readonly unknown[] = ['stdout', 'discard'];

/** Returns the requirement of the audit device that `write` enables, or undefined if it has none. */
function describeRequirement({ path, data }: Write): string | undefined {
  if (!path.startsWith('sys/audit/') || data === undefined) return undefined;
  if (data['type'] !== 'file') return `The destination of ${path} must be reachable from every peer`;
  const options = (data['options'] ?? {}) as Readonly<Record<string, unknown>>;
  if (BUILT_IN_TARGETS.includes(options['file_path'] ?? options['path'])) return undefined;
  return `The log file of ${path} must be writable by the server's user on every peer`;
}

/** Returns a notice for each audit device that `writes` will enable, to be shown before they are applied. */
export function listAuditDeviceNotices(writes: readonly Write[]): readonly PreflightFinding[] {
  return writes
    .flatMap((write) => describeRequirement(write) ?? [])
    .map((requirement) =>
      preflightNotice(
        'audit-peers',
        `${requirement}. Check that on each server first: only the active node tests it, and a standby that fails cannot take over.`,
      ),
    );
}

/** Returns the remaining test for an audit device that `write` has enabled, if it needs one. */
export function describeUnprovedAuditDevice(write: Write): string | undefined {
  const requirement = describeRequirement(write);
  if (requirement === undefined) return undefined;
  return `${requirement}; this is not proved for standbys. To prove it, run vault operator step-down until quorate status has shown each peer as active. Each step-down briefly pauses requests.`;
}
