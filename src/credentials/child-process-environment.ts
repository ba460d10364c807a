import { QuorateError } from '../core/errors.ts';
import type { CredentialHeldByProgram } from './credential.ts';

/** Linux's MAX_ARG_STRLEN, which counts the name, the equals sign and a terminating NUL. */
const MAX_VARIABLE_BYTES = 128 * 1024;

/**
 * Builds a program's environment. Credentials override `plain`, which overrides the caller's variables.
 * @param onIgnored is called for each variable in `plain` that is overridden or removed.
 * @throws QuorateError `usage` if two credentials set the same variable; `program-missing` (126) if a value is too long
 * or contains a NUL byte.
 */
export function buildChildProcessEnvironment(
  inherited: Readonly<Record<string, string>>,
  credentials: readonly Pick<CredentialHeldByProgram, 'name' | 'variables' | 'overriddenBy'>[],
  plain: ReadonlyMap<string, string> = new Map(),
  onIgnored?: (name: string) => void,
): Record<string, string> {
  const credentialVariables = new Map<string, string>();
  for (const credential of credentials) {
    for (const [name, value] of credential.variables) {
      if (credentialVariables.has(name) && credentialVariables.get(name) !== value) {
        throw new QuorateError('usage', `${credential.name} and another credential would both set ${name}`, {
          hint: 'Rename the variables of one credential, for example with prefix=. See quorate help exec.',
        });
      }
      credentialVariables.set(name, value);
    }
  }
  const removed = new Set(credentials.flatMap(({ overriddenBy = [] }) => overriddenBy));
  const requested = new Map([...[...plain].filter(([name]) => !removed.has(name)), ...credentialVariables]);
  for (const [name, value] of plain) if (requested.get(name) !== value) onIgnored?.(name);
  for (const [name, value] of requested) assertFitsVariable(name, value);
  return Object.fromEntries([...Object.entries(inherited).filter(([name]) => !removed.has(name)), ...requested]);
}

function assertFitsVariable(name: string, value: string): void {
  const bytes = Buffer.byteLength(`${name}=${value}`) + 1;
  if (bytes <= MAX_VARIABLE_BYTES && !value.includes('\0')) return;
  const message =
    bytes > MAX_VARIABLE_BYTES
      ? `the variable ${name} would have ${bytes} bytes, and the limit is ${MAX_VARIABLE_BYTES}`
      : `the value of ${name} contains a NUL byte, which a variable cannot hold`;
  throw new QuorateError('program-missing', message, {
    hint: 'Pass the value in a file, with --kv-file or as=file.',
    exit: 126,
  });
}
