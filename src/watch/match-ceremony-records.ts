import { RecordedCeremonies } from '../record/audit/load-ceremony-records.ts';
import { ExpectedConfigChangeMatcher } from '../vault/setup/expected-config-changes.ts';
import { type AuditEntry, isAuditEntry, redactAuditEntry } from '../vault/audit/entry.ts';
import type { WatchFinding } from './finding.ts';
import type { WatchBackgroundTask } from './follow/follow.ts';
import type { WatchRule } from './rule.ts';

/** The rules that a ceremony's own requests can trigger. */
const CEREMONY_RULES = new Set(['root-token', 'quorum-operation', 'configuration', 'privileged-path', 'key-material']);
/** How long a finding is deferred, because a request reaches the audit log before it reaches the record. */
const RECORD_WAIT_MS = 3000;
/** More findings than any ceremony causes at once. */
const MAX_DEFERRED_FINDINGS = 1000;

interface DeferredFinding {
  readonly finding: WatchFinding;
  readonly entry: AuditEntry;
  readonly since: number;
}

/** Matches findings to ceremony records and to the changes that setup commands have announced. */
export class CeremonyRecordMatcher {
  readonly #records: RecordedCeremonies;
  readonly #setups: ExpectedConfigChangeMatcher;
  readonly #folder: string;

  /** @param folder the records folder. */
  constructor(folder: string) {
    this.#folder = folder;
    this.#records = new RecordedCeremonies(folder);
    this.#setups = new ExpectedConfigChangeMatcher(folder);
  }

  /**
   * Reads new record entries. Unreadable records suppress no alert.
   * @returns the first unreadable path, if any.
   */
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
    return CEREMONY_RULES.has(finding.rule) && this.#records.ceremonyOf(entry) !== undefined;
  }

  /** Reports whether a ceremony recorded this nonce, for operations that appear in no audit log. */
  async knows(nonce: string): Promise<boolean> {
    await this.refresh();
    return this.#records.hasNonce(nonce);
  }

  /** Returns when a ceremony last submitted an unseal share to this peer, in milliseconds since 1970; 0 for never. */
  async lastUnseal(peer: string): Promise<number> {
    await this.refresh();
    return this.#records.lastUnseal(peer);
  }
}

/** Creates a matcher and reads the records once. `warn` is called if this user cannot read a record. */
export async function loadCeremonyRecordMatcher(
  folder: string,
  warn: (text: string) => void,
): Promise<CeremonyRecordMatcher> {
  const ceremonies = new CeremonyRecordMatcher(folder);
  const unreadablePath = await ceremonies.refresh();
  if (unreadablePath !== undefined) {
    warn(`cannot read ${unreadablePath}: that ceremony's requests will raise alerts as if it had no ceremony record`);
  }
  return ceremonies;
}

/** While logs are followed, defers findings that a ceremony may explain until its record has had time to be written. */
export class DeferredFindingQueue implements WatchRule {
  readonly #ceremonies: CeremonyRecordMatcher;
  #deferred: readonly DeferredFinding[] = [];

  constructor(ceremonies: CeremonyRecordMatcher) {
    this.#ceremonies = ceremonies;
  }

  /** Reports whether a finding is suppressed or deferred. */
  readonly takes = (finding: WatchFinding, entry: AuditEntry): boolean => {
    if (this.#ceremonies.explain(finding, entry)) return true;
    if (!CEREMONY_RULES.has(finding.rule) || this.#deferred.length >= MAX_DEFERRED_FINDINGS) return false;
    this.#deferred = [...this.#deferred, { finding, entry, since: Date.now() }];
    return true;
  };

  /** Reports nothing. This class is a rule only so that its state is saved. */
  see(): void {
    // Findings arrive through `takes`.
  }

  save(): unknown {
    return this.#deferred.map((deferred) => ({ ...deferred, entry: redactAuditEntry(deferred.entry) }));
  }

  restore(saved: unknown): void {
    const findings = Array.isArray(saved) ? (saved as readonly DeferredFinding[]) : [];
    this.#deferred = findings.filter(({ entry }) => isAuditEntry(entry));
  }

  readonly beside: WatchBackgroundTask = async (watcher, now) => {
    if (this.#deferred.length === 0) return;
    await this.#ceremonies.refresh();
    const due = this.#deferred.filter(({ since }) => now - since >= RECORD_WAIT_MS);
    this.#deferred = this.#deferred.filter((one) => !due.includes(one));
    for (const { finding, entry } of due) if (!this.#ceremonies.explain(finding, entry)) watcher.report(finding);
  };
}
