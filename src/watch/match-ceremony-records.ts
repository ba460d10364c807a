import { RecordedCeremonies } from '../ceremony/record/audit/load-ceremony-records.ts';
import { PlannedVaultChangeRecords } from '../vault/setup/planned-change-records.ts';
import { type AuditEntry, isAuditEntry, redactAuditEntry } from '../vault/audit/entry.ts';
import type { WatchFinding } from './finding.ts';
import type { WatchBackgroundTask } from './follow/follow.ts';
import type { WatchRule } from './rule.ts';

/** What ceremonies do too. */
const RULES = new Set(['root-token', 'quorum-operation', 'configuration', 'privileged-path', 'key-material']);
/** A call is in the log before it is in the record: for so long, in milliseconds, nobody is told of it. */
const RECORD_WAIT_MS = 3000;
/** More than this no ceremony does at once. */
const MAX_DEFERRED_FINDINGS = 1000;

interface DeferredFinding {
  readonly finding: WatchFinding;
  readonly entry: AuditEntry;
  readonly since: number;
}

/** Says which findings the record of a ceremony explains, or what a setup has left word of. */
export class CeremonyRecordMatcher {
  readonly #records: RecordedCeremonies;
  readonly #setups: PlannedVaultChangeRecords;
  readonly #folder: string;

  /** @param folder of the records. */
  constructor(folder: string) {
    this.#folder = folder;
    this.#records = new RecordedCeremonies(folder);
    this.#setups = new PlannedVaultChangeRecords(folder);
  }

  /** Reads what was recorded since. What cannot be read explains nothing. @returns the first such thing, if any. */
  async refresh(): Promise<string | undefined> {
    await this.#setups.refresh();
    try {
      await this.#records.refresh();
    } catch {
      return this.#folder;
    }
    return this.#records.denied;
  }

  explain(finding: WatchFinding, entry: AuditEntry): boolean {
    if (finding.rule === 'configuration' && this.#setups.commandOf(entry) !== undefined) return true;
    return RULES.has(finding.rule) && this.#records.ceremonyOf(entry) !== undefined;
  }

  /** Whether a ceremony has this nonce of an operation that no audit log tells of. */
  async knows(nonce: string): Promise<boolean> {
    await this.refresh();
    return this.#records.hasNonce(nonce);
  }

  /** When a ceremony last gave a share to this sealed peer, in milliseconds since 1970; 0 for never. */
  async lastUnseal(peer: string): Promise<number> {
    await this.refresh();
    return this.#records.lastUnseal(peer);
  }
}

/** Those of a folder, read once; `warn` hears of what this user cannot read. */
export async function loadCeremonyRecordMatcher(
  folder: string,
  warn: (text: string) => void,
): Promise<CeremonyRecordMatcher> {
  const ceremonies = new CeremonyRecordMatcher(folder);
  const unread = await ceremonies.refresh();
  if (unread !== undefined) {
    warn(`cannot read ${unread}: that ceremony's requests will raise alerts as if it had no ceremony record`);
  }
  return ceremonies;
}

/** While logs are followed: keeps back what a ceremony may explain until its record had the time to. */
export class FindingsAwaitingCeremonyRecord implements WatchRule {
  readonly #ceremonies: CeremonyRecordMatcher;
  #held: readonly DeferredFinding[] = [];

  constructor(ceremonies: CeremonyRecordMatcher) {
    this.#ceremonies = ceremonies;
  }

  /** Whether nobody is to be told of this finding, at least not yet. */
  readonly takes = (finding: WatchFinding, entry: AuditEntry): boolean => {
    if (this.#ceremonies.explain(finding, entry)) return true;
    if (!RULES.has(finding.rule) || this.#held.length >= MAX_DEFERRED_FINDINGS) return false;
    this.#held = [...this.#held, { finding, entry, since: Date.now() }];
    return true;
  };

  /** It finds nothing by itself; its memory is kept with that of the rules. */
  see(): void {
    // Findings come by `takes`.
  }

  save(): unknown {
    return this.#held.map((held) => ({ ...held, entry: redactAuditEntry(held.entry) }));
  }

  restore(saved: unknown): void {
    const read = Array.isArray(saved) ? (saved as readonly DeferredFinding[]) : [];
    this.#held = read.filter(({ entry }) => isAuditEntry(entry));
  }

  readonly beside: WatchBackgroundTask = async (watcher, now) => {
    if (this.#held.length === 0) return;
    await this.#ceremonies.refresh();
    const due = this.#held.filter(({ since }) => now - since >= RECORD_WAIT_MS);
    this.#held = this.#held.filter((one) => !due.includes(one));
    for (const { finding, entry } of due) if (!this.#ceremonies.explain(finding, entry)) watcher.report(finding);
  };
}
