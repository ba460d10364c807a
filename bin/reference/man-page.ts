import { COMMON_OPTIONS, type OptionSpec } from '../../src/cli/command.ts';
import {
  describeOption,
  type DocumentedCommand,
  EXIT_STATUSES,
  formatArgument,
  formatOptionNames,
  loadAllCommands,
} from './commands.ts';

/** Escapes backslashes, dashes that must survive copying, and a first character that would start a roff request. */
const escape = (text: string): string =>
  text
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replace(/^(?=[.'])/gm, '\\&');

const bold = (text: string): string => `\\fB${escape(text)}\\fR`;
const italic = (text: string): string => `\\fI${escape(text)}\\fR`;

/** Renders quorate(1) from the command table. */
export async function renderManPage(version: string): Promise<string> {
  return [
    `.TH QUORATE 1 "" "quorate ${escape(version)}" "User Commands"`,
    '.SH NAME',
    'quorate \\- key ceremonies for OpenBao and HashiCorp Vault',
    '.SH SYNOPSIS',
    `${bold('quorate')} ${italic('COMMAND')} [${italic('OPTION')}...] [${italic('ARGUMENT')}...]`,
    '.SH DESCRIPTION',
    "quorate runs ceremonies with the holders of a cluster's unseal keys, manages the HSMs for auto\\-unseal,",
    'issues short\\-lived credentials to jobs, and stores the key shares of MPC wallets.',
    `${bold('quorate help')} ${italic('COMMAND')} explains one command.`,
    '.SH OPTIONS OF EVERY COMMAND',
    ...Object.entries(COMMON_OPTIONS).flatMap(renderOption),
    '.SH COMMANDS',
    ...(await loadAllCommands()).flatMap(renderCommand),
    '.SH EXIT STATUS',
    ...EXIT_STATUSES.flatMap(([status, meaning]) => ['.TP', bold(String(status)), escape(meaning)]),
    '.SH SEE ALSO',
    `${bold('bao')}(1), ${bold('gpg')}(1), ${bold('ssh-keygen')}(1)`,
    '',
  ].join('\n');
}

function renderCommand({ name, summary, command }: DocumentedCommand): readonly string[] {
  const usage = (command.arguments ?? []).map((argument) => italic(formatArgument(argument)));
  return [
    `.SS ${[escape(`quorate ${name}`), ...usage].join(' ')}`,
    `${escape(summary)}.`,
    ...Object.entries(command.options).flatMap(renderOption),
    ...command.examples.flatMap((example) => ['.TP', escape(`$ ${example.command}`), escape(example.text)]),
  ];
}

function renderOption([name, spec]: readonly [string, OptionSpec]): readonly string[] {
  const names = bold(formatOptionNames(name, spec));
  return ['.TP', spec.value === undefined ? names : `${names} ${italic(spec.value)}`, escape(describeOption(spec))];
}
