import { QuorateError } from '../../core/errors.ts';
import { OPERATOR_ACTIONS, type OperatorAction } from './markdown.ts';

export interface OperatorTask {
  readonly action: OperatorAction;
  readonly peers: readonly string[];
  /** The configuration line that the section showed last. */
  readonly setting: string;
}

export type RunbookStep =
  | { readonly kind: 'command'; readonly command: string; readonly isPerCustodian: boolean }
  | ({ readonly kind: 'task' } & OperatorTask);

/** A heading, a marker, or a fenced block. Each starts at the beginning of a line, which users' text never does. */
const BLOCK = /^(#+) .*$|^<!-- (.*) -->$|^```(sh|hcl)\n([^]*?)\n```$/gm;

/**
 * Returns the commands and operator tasks of a runbook's section, up to the next heading.
 * @throws QuorateError `document-invalid` if the runbook has no such section.
 */
export function readRunbookSection(runbook: string, id: string): readonly RunbookStep[] {
  const blocks = [...runbook.matchAll(BLOCK)];
  const start = blocks.findIndex(([, , marker]) => marker === `section: ${id}`);
  if (start === -1) {
    throw new QuorateError('document-invalid', `the runbook has no section ${id}`, {
      hint: 'Write the kit again with quorate kit.',
    });
  }
  const steps: RunbookStep[] = [];
  let setting = '';
  let isPerCustodian = false;
  for (const [, level, marker, language, body = ''] of blocks.slice(start + 1)) {
    if (level !== undefined) break;
    if (language === 'hcl') setting = body;
    if (language === 'sh') {
      for (const command of body.replaceAll(/ \\\n +/g, ' ').split('\n'))
        steps.push({ kind: 'command', command, isPerCustodian });
    }
    isPerCustodian = marker === 'each custodian';
    const [label, name, ...peers] = marker?.split(' ') ?? [];
    const action = OPERATOR_ACTIONS.find((one) => label === 'operator:' && one === name);
    if (action !== undefined) steps.push({ kind: 'task', action, peers, setting });
  }
  return steps;
}
