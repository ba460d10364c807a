import { ROOT_TOKEN } from '../kinds/init/script.ts';
import { type LineOf, linesOf, type RecordLine } from './events.ts';
import { clock, dateTime } from './report-events.ts';
import { issuedSets, setAt } from './issued-sets.ts';
import { code, facts, type Html, markup, table, unbroken } from '../../core/html.ts';
import { digestWords } from './words.ts';

/** Who took part. */
export function people(lines: readonly RecordLine[]): Html | undefined {
  const named = linesOf(lines, 'participant');
  const rows = named.map((line) => [markup`<strong>${line.name}</strong>`, line.role, line.affiliation]);
  const keys = named.map(({ pgp, ssh }) =>
    facts([
      ['OpenPGP key', code(pgp)],
      ['SSH key', code(ssh)],
    ]),
  );
  return rows.length === 0 ? undefined : table(['name', 'role', 'affiliation'], rows, keys);
}

/** The peers, as each was found. */
export function environment(lines: readonly RecordLine[]): Html | undefined {
  const peers = linesOf(lines, 'peer');
  if (peers.length === 0) return undefined;
  const rows = peers.map((line) => [
    markup`<strong>${line.peer}</strong>`,
    line.state,
    unbroken(`${line.flavour} ${line.version}`),
    line.seal,
    unbroken(threshold(line)),
    unbroken(line.skew === undefined ? undefined : `${line.skew} ms`),
    clock(line.time),
  ]);
  const details = peers.map((line) =>
    facts([
      ['address', line.address],
      ['cluster id', code(line.clusterId)],
      ['TLS certificate', code(line.certificate)],
    ]),
  );
  return table(['peer', 'state', 'server', 'seal', 'threshold', 'clock skew', 'UTC'], rows, details);
}

/** Who holds which share, and whether they proved that they can read it. */
export function shares(lines: readonly RecordLine[]): Html | undefined {
  const issued = linesOf(lines, 'share.issued').filter(({ who }) => who !== ROOT_TOKEN);
  const proved = linesOf(lines, 'share.proved');
  if (issued.length + proved.length === 0) return undefined;
  const isVoid = new Set(issuedSets(lines).flatMap(({ folder, state }) => (state === 'void' ? [folder] : [])));
  const unproved = issued.filter((line) => line.who !== undefined && !proved.some(({ who }) => who === line.who));
  const rows = [
    ...proved.map((line) => {
      const folder = setAt(lines, line.seq) ?? '';
      const invalid = isVoid.has(folder) ? markup`<span class="bad">invalid, discarded: ${folder}/</span><br />` : '';
      const name = markup`<strong>${line.who ?? 'not named'}</strong>`;
      return [name, code(line.x), line.generation, markup`${invalid}${line.how}`, unbroken(dateTime(line.time))];
    }),
    ...unproved.map((line) => [
      markup`<strong>${line.who}</strong>`,
      'unknown',
      '',
      markup`<span class="bad">decryption not verified</span>`,
    ]),
  ];
  const details = [
    ...proved.map((line) =>
      facts([
        ['OpenPGP key', code(line.pgp ?? issued.find(({ who }) => who !== undefined && who === line.who)?.pgp)],
        ['fingerprint', code(line.fingerprint)],
        ['salt', code(line.salt)],
      ]),
    ),
    ...unproved.map((line) => facts([['OpenPGP key', code(line.pgp)]])),
  ];
  return table(['custodian', 'share', 'generation', 'proof', 'UTC'], rows, details);
}

/** What is gone, and the proof. */
export function destruction(lines: readonly RecordLine[]): Html | undefined {
  const rows = linesOf(lines, 'destroyed', 'token.revoked').map((line) =>
    line.event === 'destroyed'
      ? [unbroken(dateTime(line.time)), line.what, line.how]
      : [unbroken(dateTime(line.time)), markup`token with accessor ${code(line.accessor)}`, `revoked: ${line.proof}`],
  );
  return rows.length === 0 ? undefined : table(['UTC', 'what', 'method and evidence'], rows);
}

/** The outcome and the digests of the outputs. */
export function closing(lines: readonly RecordLine[]): Html | undefined {
  const [closed] = linesOf(lines, 'ceremony.closed');
  if (closed === undefined) return undefined;
  const outputs = Object.entries(closed.outputs).map(([name, value]) => [name, digest(value)] as const);
  return markup`${facts([
    ['result', closed.result],
    ['UTC', dateTime(closed.time)],
    ['next ceremony', closed.next],
  ])}${outputs.length === 0 ? markup`<p>No outputs.</p>` : markup`<h3>Outputs and their SHA-256</h3> <div class="outputs">${facts(outputs)}</div>`}`;
}

/** `3 of 5`, or undefined if the record has no number of shares. */
export function threshold(size: Pick<LineOf<'peer'>, 'shares' | 'threshold'>): string | undefined {
  return size.shares === undefined ? undefined : `${size.threshold ?? 'an unrecorded number'} of ${size.shares}`;
}

/** A digest with its words, for one who reads aloud and one who compares. */
export function digest(value: string | undefined): Html | undefined {
  return value === undefined
    ? undefined
    : markup`${code(value)}<br /><span class="soft">${digestWords(value).join(' ')}</span>`;
}
