import { resolve } from 'node:path';
import { locateRecord } from '../../record/folder.ts';
import { readValidRecord } from '../../record/read.ts';
import { signRecord } from '../../record/signatures.ts';
import { digestToPgpWords } from '../../record/pgp-word-list.ts';
import { QuorateError } from '../../core/errors.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { defineCommand } from '../../cli/command.ts';
import { chooseSshSigner, sshSigningKeyOptions } from '../cli/ssh-signing-key-options.ts';

/** `quorate ceremony sign`: shows the record's final hash, and signs the record. */
export const command = defineCommand({
  arguments: [{ name: 'RECORD', description: "the ceremony's folder, or its record.jsonl" }],
  options: {
    ...sshSigningKeyOptions,
    disagree: {
      value: 'REASON',
      description: 'sign a statement of disagreement, with this reason, instead of the ceremony record',
    },
  },
  examples: [
    { command: 'quorate ceremony sign records/2027-01-12-unseal-19fe', text: 'sign with your custodian key' },
    {
      command: 'quorate ceremony sign records/2027-01-12-unseal-19fe --key ~/.ssh/id_ed25519.pub --as "Dana Example"',
      text: 'sign with a key that ssh-agent holds',
    },
    {
      command:
        'quorate ceremony sign records/2027-01-12-unseal-19fe --key ~/.ssh/id_ed25519 --as "Dana Example" --disagree "bag 0417 was open"',
      text: 'record your disagreement',
    },
  ],
  async run(context, values, [record]) {
    const example = 'quorate ceremony sign RECORD --key ~/.ssh/id_ed25519 --as "Dana Example"';
    if (record === undefined) throw new QuorateError('usage', 'no ceremony record was specified', { hint: example });
    const signer = await chooseSshSigner(
      context,
      values,
      example,
      values.disagree === undefined ? 'the record' : 'your disagreement',
    );
    const { cwd, output, signal } = context;
    const place = await locateRecord(resolve(cwd, record));
    const { head, lines } = await readValidRecord(place.record);
    output.say(`${place.record}: ${lines.length} events, head ${head}`);
    for (const line of wrapLines(digestToPgpWords(head).join(' '), 80, '  ')) output.say(line);
    output.say("Compare the ceremony record's hash with the one read aloud before you unlock or touch your key.");
    const signed = await signRecord({ place, ...signer, disagree: values.disagree, signal });
    if (signed.contradicts !== undefined) {
      output.warn(
        `your earlier signature ${signed.contradicts} still states that you agree with the record. Delete it from every copy of the ceremony record: a copy with only that signature would pass verification`,
      );
    }
    output.result(signed, () => [
      signed.agrees
        ? `${signed.name} signed the record: ${signed.file}`
        : `${signed.name} signed a statement that they do not agree: ${signed.file}`,
    ]);
    return undefined;
  },
});
