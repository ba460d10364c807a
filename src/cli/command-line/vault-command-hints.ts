import { QuorateError } from '../../core/errors.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';

/** Maps `bao` and `vault` commands to the command to use instead, and a description of that command. */
const VAULT_COMMAND_EQUIVALENTS: Readonly<Record<string, readonly [instead: string, meaning: string]>> = {
  'operator init': ['quorate init', 'initialises a new cluster'],
  'operator unseal': ['quorate unseal', 'unseals every sealed peer'],
  'operator seal': ['quorate seal', 'seals every peer, after checking that enough unseal key shares are available'],
  'operator rekey': ['quorate rotate-root-key', 'issues new unseal key shares'],
  'operator rotate-keys': ['quorate rotate-root-key', 'issues new unseal key shares'],
  'operator generate-root': [
    'quorate root-token',
    'generates a root token, runs a reviewed list of API requests, then revokes the token',
  ],
  'operator rotate': ['quorate rotate-keyring', 'rotates the encryption key for new writes'],
  'operator key-status': ['bao operator key-status', 'shows the encryption key; quorate rotate-keyring rotates it'],
  'operator members': ['quorate status', 'shows every peer'],
  'operator step-down': ['bao operator step-down', 'makes the active node step down; quorate has no equivalent'],
  'operator raft': [
    'bao operator raft',
    'manages peers and snapshots; after a failed key rotation, use quorate recover',
  ],
  'operator': ['quorate status', 'shows every peer; quorate help lists the commands'],
  'version': ['quorate --version', 'prints the version'],
  'login': ['bao login', 'saves a token that quorate uses; or configure an auth method under auth in quorate.yaml'],
  'read': ['bao read', 'reads a path; quorate db creds gets database credentials'],
  'lease': ['quorate db leases', 'lists database credentials; quorate db renew and quorate db revoke change them'],
  'ssh': ['bao ssh', 'opens an SSH session; quorate has no equivalent'],
  'server': ['bao server', 'starts a server; quorate rehearse starts a temporary cluster'],
};

/** Subcommands that are also recognised without `operator`. */
const OPERATOR_SUBCOMMANDS = [
  'rekey',
  'rotate-keys',
  'generate-root',
  'rotate',
  'key-status',
  'members',
  'step-down',
  'raft',
];

/** Commands of `bao` and `vault` that have no quorate equivalent. */
const VAULT_ONLY_COMMANDS = [
  ...['agent', 'audit', 'auth', 'delete', 'events', 'kv', 'list', 'monitor', 'namespace', 'patch', 'path-help', 'pki'],
  ...['plugin', 'policy', 'print', 'proxy', 'secrets', 'token', 'transit', 'unwrap', 'version-history', 'write'],
];

/** Returns the usage error for a `bao` or `vault` command that quorate lacks, with the equivalent as its hint. */
export function suggestEquivalentOfVaultCommand(argv: readonly string[]): QuorateError | undefined {
  const [first = '', second = ''] = argv.filter((word) => !word.startsWith('-'));
  const name = OPERATOR_SUBCOMMANDS.includes(first) ? `operator ${first}` : first;
  const matchedCommand = [`${name} ${second}`, name].find((one) => Object.hasOwn(VAULT_COMMAND_EQUIVALENTS, one));
  const typed = matchedCommand?.endsWith(` ${second}`) === true ? `${first} ${second}` : first;
  if (matchedCommand !== undefined) {
    const [replacement, description] = VAULT_COMMAND_EQUIVALENTS[matchedCommand] ?? ['', ''];
    return new QuorateError('usage', `quorate has no command '${typed}'`, {
      hint: `Use: ${replacement.replace(/^bao/, getVaultCliName())}, which ${description}.`,
    });
  }
  if (!VAULT_ONLY_COMMANDS.includes(first)) return undefined;
  return new QuorateError('usage', `quorate has no command '${first}'`, {
    hint: `Use the server's CLI: bao ${first}, or vault ${first}.`,
  });
}
