import { existsSync } from 'node:fs';
import { resolve, join } from 'node:path';
import { defineCommand } from '../../cli/command.ts';
import { EXIT } from '../../core/errors.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { getCeremonyOpenedEvent } from '../../record/events.ts';
import { locateRecord, isSafeRelativePath, RECORD_FILE } from '../../record/folder.ts';
import { readValidRecord, readRecord } from '../../record/read.ts';
import { compareRecordWithOwnReceipts } from '../joining/compare-record.ts';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { loadOwnReceipts, resolveJoinedCeremonyFolder } from '../store/joined-ceremonies.ts';
import { readQuorateBuildInfo } from '../../record/build-info.ts';
import { checkRecordOutputs } from '../../record/verify.ts';

/** `quorate custodian verify-record`: checks a record against the evidence that `join` kept on this machine. */
export const command = defineCommand({
  arguments: [{ name: 'RECORD', description: "the ceremony's folder, or its record.jsonl" }],
  options: {},
  examples: [
    {
      command: 'quorate custodian verify-record records/2027-01-12-unseal-19fe',
      text: 'checks that the record was not rewritten after you took part',
    },
  ],
  async run({ cwd, env, output }, _values, [path = '']) {
    const place = await locateRecord(resolve(cwd, path));
    const record = await readValidRecord(place.record);
    const files = await checkRecordOutputs(place, record, (await readQuorateBuildInfo()).build);
    const { id: ceremony } = getCeremonyOpenedEvent(record.lines);
    const home = resolveCustodianHome(env);
    const receipts = isSafeRelativePath(ceremony) ? await loadOwnReceipts(home, ceremony) : [];
    const lastSeen = Math.max(
      0,
      ...record.lines.filter(({ prev }) => receipts.some(({ body }) => body.head === prev)).map(({ seq }) => seq - 1),
    );
    const signedFile = join(resolveJoinedCeremonyFolder(home, ceremony), RECORD_FILE);
    const signed = receipts.length > 0 && existsSync(signedFile) ? await readRecord(signedFile) : undefined;
    const differences = [
      ...(receipts.some(({ body }) => body.head !== undefined)
        ? []
        : [`this machine kept no hash of the ceremony ${ceremony}`]),
      ...compareRecordWithOwnReceipts(record, receipts),
      ...files.flatMap(({ severity, message }) => (severity === 'error' ? [message] : [])),
      ...(signed === undefined || signed.head === record.head ? [] : ['it differs from the record that you signed']),
    ];
    const ok = differences.length === 0;
    const events = record.lines.length;
    const covered = signed === undefined ? lastSeen : events;
    const verdict =
      covered === events
        ? 'This is the record that you signed.'
        : `The first ${covered} of ${events} events are unchanged since your last receipt. This machine did not see the others.`;
    output.result({ ceremony, ok, events, covered: ok ? covered : 0, differences }, () =>
      (ok ? [verdict] : differences.map((text) => `NOT verified: ${text}.`)).flatMap((line) => wrapLines(line)),
    );
    return ok ? EXIT.done : EXIT.unverified;
  },
});
