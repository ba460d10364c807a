import { StepError } from './github.ts';
import { EXEC_INPUTS, type InputName, type Inputs, SECRET_INPUTS } from './inputs.ts';

/** The work of a step. `args` are quorate's arguments, without `--receipt` and the program. */
export type Plan = { readonly args: readonly string[] } & (
  | { readonly kind: 'script'; readonly script: string }
  | { readonly kind: 'later-steps' }
  | { readonly kind: 'lease'; readonly connection: readonly string[] }
  | { readonly kind: 'revoke'; readonly lease: string }
);

const WITH_DATABASE = 'applies only with role or db';
const WITH_ROLE_ALONE = 'applies only with role alone, without run';

/** When an input applies, for the message about one that does not. */
const CONDITIONS: Readonly<Partial<Record<InputName, string>>> = {
  'audience': 'does not apply with login',
  'login-role': 'does not apply with login',
  'login-mount': 'applies only with audience and login-role, without login',
  'mount': 'applies only with role; in db, write MOUNT/ROLE',
  'target': WITH_DATABASE,
  'database-ca': WITH_DATABASE,
  'preset': WITH_DATABASE,
  'env': WITH_DATABASE,
  'file': WITH_DATABASE,
  'prove': 'applies only with db, or with role and run',
  'on-expiry': 'applies only with run',
  'format': `${WITH_ROLE_ALONE}; with db, use file`,
  'output': `${WITH_ROLE_ALONE}, and with a format other than github`,
  'idempotency-key': 'does not apply with role and run; use db instead of role',
};

/** Formats of `db creds` that have no variable names. */
const NAMELESS_FORMATS = new Set(['json', 'yaml', 'url', 'pgpass', 'my.cnf']);

/** Turns the inputs into a command line. @throws StepError for inputs that are invalid or contradict each other. */
export function planStep(inputs: Inputs, warn: (message: string) => void): Plan {
  const usesExec = EXEC_INPUTS.some((name) => inputs.has(name));
  const plan = choosePlan(inputs, usesExec, warn);
  const problems = inputs.unused().map((name) => {
    const condition = plan.kind === 'revoke' ? undefined : CONDITIONS[name];
    return `the input ${name} ${condition ?? 'does not apply to this revoke step'}`;
  });
  // Workflows that were written before the inputs of `quorate exec` existed must keep working.
  if (usesExec && problems.length > 0) throw new StepError(problems.join('\n'));
  for (const problem of problems) warn(`${problem}: it is ignored`);
  return plan;
}

function choosePlan(inputs: Inputs, usesExec: boolean, warn: (message: string) => void): Plan {
  const connection = [...inputs.options('address', 'ca'), ...loginOptions(inputs)];
  const lease = inputs.use('revoke');
  if (lease !== undefined) {
    if (lease.startsWith('-')) throw new StepError('revoke is not a lease');
    return { kind: 'revoke', lease, args: ['db', 'revoke', lease, ...connection] };
  }
  if (!inputs.has('role') && !SECRET_INPUTS.some((name) => inputs.has(name))) {
    throw new StepError(`nothing to do: set role, revoke, or one of ${SECRET_INPUTS.join(', ')}`);
  }
  const script = inputs.use('run');
  if (usesExec) {
    const args = ['exec', ...connection, ...execOptions(inputs), '--mask'];
    if (script === undefined) return { kind: 'later-steps', args };
    return { kind: 'script', script, args: [...args, ...inputs.options('on-expiry')] };
  }
  const role = inputs.use('role') ?? '';
  if (role.startsWith('-')) throw new StepError('role does not name a role');
  const common = [role, ...connection, ...inputs.options('mount'), ...databaseOptions(inputs)];
  if (script === undefined) {
    return { kind: 'lease', connection, args: ['db', 'creds', ...common, ...credsOptions(inputs, warn)] };
  }
  // Not `exec --db`: the receipt of `db exec` has another layout, which workflows read.
  return { kind: 'script', script, args: ['db', 'exec', ...common, ...proveOption(inputs), '--mask'] };
}

function loginOptions(inputs: Inputs): string[] {
  if (inputs.has('login') || !(inputs.has('audience') || inputs.has('login-role'))) return inputs.options('login');
  const [audience, role, mount] = [inputs.use('audience'), inputs.use('login-role'), inputs.use('login-mount')];
  if (audience === undefined || role === undefined) throw new StepError('audience and login-role go together');
  // A comma would start another setting of --login.
  if ([audience, role, mount].some((value) => value?.includes(','))) {
    throw new StepError('audience, login-role and login-mount cannot contain commas');
  }
  return [`--login=jwt,role=${role},github-audience=${audience}${mount === undefined ? '' : `,mount=${mount}`}`];
}

function execOptions(inputs: Inputs): string[] {
  const hasDatabase = inputs.has('role') || inputs.has('db');
  return [
    ...roleAsDbOption(inputs),
    ...inputs.lineOptions(...SECRET_INPUTS),
    ...(hasDatabase ? [...databaseOptions(inputs), ...inputs.options('file'), ...proveOption(inputs)] : []),
    ...inputs.options('token-ttl', 'revoke-timeout', 'idempotency-key'),
  ];
}

function roleAsDbOption(inputs: Inputs): string[] {
  const role = inputs.use('role');
  if (role === undefined) return [];
  const mount = inputs.use('mount');
  // In --db, a slash would choose another mount, and a comma would start a setting.
  if (!/^\w[\w.-]*$/.test(role)) throw new StepError('role does not name a role');
  if (mount?.includes(',') === true) throw new StepError('mount cannot contain commas');
  return [`--db=${mount === undefined ? '' : `${mount}/`}${role}`];
}

function databaseOptions(inputs: Inputs): string[] {
  return [...inputs.options('target', 'database-ca'), ...inputs.lineOptions('preset', 'env')];
}

function proveOption(inputs: Inputs): string[] {
  const prove = inputs.use('prove');
  if (prove !== undefined && prove !== 'true') throw new StepError('prove must be true or false');
  return prove === undefined ? [] : ['--prove'];
}

function credsOptions(inputs: Inputs, warn: (message: string) => void): string[] {
  const format = inputs.use('format') ?? 'github';
  const options = [`--format=${format}`, ...inputs.options('idempotency-key')];
  if (format === 'github') return options;
  // Without a file, the password would be printed in the log.
  if (!inputs.has('output')) throw new StepError('name a file with output, or leave format out');
  if (NAMELESS_FORMATS.has(format) && (inputs.has('preset') || inputs.has('env'))) {
    warn(`the inputs preset and env name variables, and the format ${format} has none`);
  }
  return [...options, ...inputs.options('output')];
}
