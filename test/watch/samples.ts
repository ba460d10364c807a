import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type AuditEntry, isAuditEntry } from '../../src/vault/audit/entry.ts';

/** Entries that OpenBao 2.7.2 wrote, with shortened HMACs; `what` says what was done, `peer` whose log has it. */
const SAMPLES = readFileSync(join(import.meta.dirname, 'openbao-2.7.jsonl'), 'utf8')
  .trim()
  .split('\n');

/** The entries of what was done, in the order of the log. */
export function sampled(what: string): readonly AuditEntry[] {
  const found = SAMPLES.map((line) => JSON.parse(line) as { what: string; entry: unknown })
    .filter((sample) => sample.what.startsWith(what))
    .map(({ entry }) => entry);
  if (found.length === 0 || !found.every(isAuditEntry)) throw new Error(`no sample of ${what}`);
  return found;
}
