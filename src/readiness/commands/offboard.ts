import { existsSync } from 'node:fs';
import { defineCommand } from '../../cli/command.ts';
import { type Config, configSchema } from '../../config/config.ts';
import type { Departure } from '../../config/readiness.ts';
import { parseYamlDocument } from '../../core/documents/yaml.ts';
import { EXIT, QuorateError } from '../../core/errors.ts';
import { rewriteFile, writeNewFile } from '../../core/files/files.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';
import { formatRelativePath, wrapLines, wrapWithHangingIndent } from '../../core/text-layout.ts';
import { describeInvalidName, isValidPersonName, normalisePersonName } from '../../record/person-names.ts';
import { People } from '../answers/people.ts';
import { collectFacts, requireConfig } from '../cli/collect-facts.ts';
import { appendDeparture, createDeparture, type DepartureRequest } from '../offboarding/departure.ts';
import { describeDeparture, listHoldings, listUncheckedHoldings } from '../offboarding/holdings.ts';
import { renderReplacementScripts } from '../offboarding/scripts.ts';
import { formatHoldings } from '../output/text.ts';

/** `quorate offboard NAME`: lists the holdings of a leaver or a lost machine, and writes the scripts that replace them. */
export const command = defineCommand({
  arguments: [{ name: 'NAME', description: 'a person, or with --node an MPC node' }],
  options: {
    'laptop': { description: 'the person stays, but their laptop is lost, with its keys and shares' },
    'node': { description: "the MPC node's machine is lost" },
    'administrator': { description: 'the person had the ceremony credentials, even if no record says so' },
    'dry-run': { description: 'only list the holdings; write no file' },
  },
  examples: [
    { command: 'quorate offboard "Ann Example"', text: 'Ann has left; run it again to see the remaining steps' },
    { command: 'quorate offboard "Erin Example" --laptop', text: "Erin's laptop was stolen" },
    { command: 'quorate offboard north --node --dry-run', text: "list all that the node's machine holds" },
  ],
  async run(context, values, [name = '']) {
    const { output, cwd } = context;
    const request = parseRequest(name, values);
    const config = await requireConfig(context);
    const present = await output.progress('reading the installation', () => collectFacts(context, config, request), {
      terminalOnly: true,
    });
    const known = new People(present);
    const recorded = config.readiness.departures.findLast(
      (one) => one.kind === request.kind && known.isSame(one.name, request.name),
    );
    if (recorded !== undefined && request.isAdministrator && recorded.logins.length === 0)
      output.warn('--administrator has no effect on a recorded departure: delete its entry in quorate.yaml first');
    const departure = recorded ?? createDeparture(present, known, request);
    const departures = [...new Set([...config.readiness.departures, departure])];
    const facts = { ...present, config: { ...config, readiness: { ...config.readiness, departures } } };
    const people = new People(facts);
    const holdings = listHoldings(facts, people, departure);
    const isWriting = values['dry-run'] !== true;
    const scripts = renderReplacementScripts(facts, people, departure).filter(
      ({ path }) => isWriting && !existsSync(path) && holdings.some(({ script }) => script === path),
    );
    if (isWriting && recorded === undefined) await recordDeparture(config, departure);
    for (const { path, text } of scripts) await writeNewFile(path, text);
    const unchecked = listUncheckedHoldings(facts, departure);
    const configFile = formatRelativePath(cwd, config.file);
    const state =
      recorded !== undefined
        ? `Recorded in ${configFile} on ${recorded.time.slice(0, 10)}. To record a second loss, first delete that entry under readiness.departures.`
        : isWriting
          ? `Recorded in ${configFile}: commit that file. quorate readiness fails until nothing is usable any more.`
          : 'Nothing was written.';
    output.result(
      { ...departure, holdings, scripts: scripts.map(({ path, edits }) => ({ path, edits })), unchecked },
      () => [
        `${holdings.length === 0 ? 'Nothing that quorate can check is usable' : 'Still usable'}, although ${describeDeparture(departure)}${holdings.length === 0 ? '.' : ':'}`,
        ...formatHoldings(holdings),
        '',
        'Check by hand:',
        ...unchecked.flatMap((text) => wrapWithHangingIndent('  - ', text)),
        ...(scripts.length === 0 ? [] : ['', 'Review these scripts:']),
        ...scripts.flatMap(({ path, edits }) => [
          `  ${formatRelativePath(cwd, path)}`,
          ...edits.flatMap((edit) => wrapLines(edit, 80, '    ')),
        ]),
        '',
        ...wrapLines(state),
      ],
    );
    return holdings.length === 0 ? EXIT.done : EXIT.unverified;
  },
});

/** @throws QuorateError `usage`. */
function parseRequest(text: string, { laptop = false, node = false, administrator = false }): DepartureRequest {
  if (node && (laptop || administrator))
    throw new QuorateError('usage', '--node cannot be combined with --laptop or --administrator');
  const name = normalisePersonName(text.trim());
  if (mayContainSecret(name)) throw new QuorateError('usage', 'NAME looks like a share or a token, and is not shown');
  if (!isValidPersonName(name) || name.length > 80)
    throw new QuorateError('usage', `invalid NAME: expected ${describeInvalidName(name)}`);
  return { kind: node ? 'node' : laptop ? 'laptop' : 'person', name, isAdministrator: administrator };
}

/** @throws QuorateError `document-invalid`, without writing, if quorate could not read the new file. */
async function recordDeparture({ file, text }: Config, departure: Departure): Promise<void> {
  const changed = appendDeparture(text, departure);
  parseYamlDocument(changed, configSchema, { file: `${file}, with the departure added,` });
  await rewriteFile(file, changed);
}
