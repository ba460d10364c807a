import { readTextFile } from '../../../core/files/files.ts';
import { formatCount } from '../../../core/text-layout.ts';
import { openKeyringSamples } from '../../../wallet/keyring/samples.ts';
import { type ShareHeader, stripShareSalt } from '../../../wallet/shares/envelope.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';

const MAX_SAMPLES_BYTES = 64 << 20;
/** Fits the record's length limit. */
const MAX_LISTED_VERSIONS = 25;

/** @throws QuorateError `file-missing`, `file-invalid`. */
export const readSamplesFile = (file: string): Promise<string> => readTextFile(file, MAX_SAMPLES_BYTES);

/**
 * Opens sealed records with a decrypted keyring backup, and records their number and key versions.
 * @throws QuorateError as `readSamplesFile` and `openKeyringSamples`.
 */
export async function openAndRecordSamples(
  run: CeremonyContext,
  header: ShareHeader,
  saltedShare: Uint8Array,
  file: string,
): Promise<void> {
  const { count, versions } = openKeyringSamples(header, stripShareSalt(saltedShare), await readSamplesFile(file));
  const omitted = versions.length - MAX_LISTED_VERSIONS;
  const listed = `${versions.slice(0, MAX_LISTED_VERSIONS).join(', ')}${omitted > 0 ? ` and ${omitted} more` : ''}`;
  const finding = `the backup of ${header.wallet} opens ${formatCount(count, 'sample', 'samples')}, sealed with key version ${listed}`;
  const facts = { wallet: header.wallet, samples: count, versions: listed };
  await run.record({ event: 'check', code: 'samples-opened', ok: true, finding, facts });
  run.people.say(`  ${finding}`);
}
