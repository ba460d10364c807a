import { constants } from 'node:os';
import { QuorateError } from '../core/errors.ts';

/**
 * Parses the signal name given to `--reload`.
 * @throws QuorateError `usage`.
 */
export function parseReloadSignal(text: string): NodeJS.Signals {
  const name = text.startsWith('SIG') ? text : `SIG${text}`;
  if (Object.hasOwn(constants.signals, name) && name !== 'SIGKILL' && name !== 'SIGSTOP') return name as NodeJS.Signals;
  throw new QuorateError('usage', '--reload must be a signal name, such as SIGHUP or SIGUSR1');
}
