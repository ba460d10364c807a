import type { Entry } from './command.ts';
import { EXIT } from '../core/errors.ts';
import type { Streams } from './context.ts';

/** The whole command line on one screen. */
export const COMMANDS: Readonly<Record<string, Entry>> = {
  'status': {
    group: 'A running cluster',
    summary: 'Show every peer: seal, progress, version, leader',
    load: () => import('../ceremony/commands/status.ts'),
  },
  'adopt': {
    group: 'A running cluster',
    summary: 'Use quorate with a cluster that you have already',
    load: () => import('../ceremony/commands/adopt.ts'),
  },
  'watch': {
    group: 'A running cluster',
    summary: 'Find who touched the keys outside a ceremony',
    load: () => import('../watch/commands/watch.ts'),
  },
  'init': {
    group: 'Ceremonies',
    summary: 'Initialise a new cluster',
    load: () => import('../ceremony/commands/init.ts'),
  },
  'unseal': {
    group: 'A running cluster',
    summary: 'Unseal every sealed peer',
    load: () => import('../ceremony/commands/unseal.ts'),
  },
  'root-token': {
    group: 'Ceremonies',
    summary: 'Use a root token for one reviewed plan, then revoke it',
    load: () => import('../ceremony/commands/root-token.ts'),
  },
  'rotate-keyring': {
    group: 'Ceremonies',
    summary: 'Rotate the encryption key for new writes',
    load: () => import('../ceremony/commands/rotate-keyring.ts'),
  },
  'seal': {
    group: 'A running cluster',
    summary: 'Seal every peer, once an unseal quorum is at hand',
    load: () => import('../ceremony/commands/seal.ts'),
  },
  'restart': {
    group: 'A running cluster',
    summary: 'Restart or upgrade the peers one at a time',
    load: () => import('../ceremony/commands/restart.ts'),
  },
  'snapshot': {
    group: 'A running cluster',
    summary: 'Save, verify and restore Raft snapshots',
    commands: {
      save: {
        summary: 'Save a checked snapshot with a manifest, and delete old ones',
        load: () => import('../ceremony/commands/snapshot/save.ts'),
      },
      verify: {
        summary: 'Check a snapshot, and prove that its shares open it',
        load: () => import('../ceremony/commands/snapshot/verify.ts'),
      },
      restore: {
        summary: 'Restore a snapshot onto empty servers, or in place',
        load: () => import('../ceremony/commands/snapshot/restore.ts'),
      },
    },
  },
  'drill': {
    group: 'A running cluster',
    summary: 'Prove that custodians can unseal; changes nothing',
    load: () => import('../ceremony/commands/drill.ts'),
  },
  'rotate-root-key': {
    group: 'Ceremonies',
    summary: 'Issue new unseal shares',
    load: () => import('../ceremony/commands/rotate-root-key.ts'),
  },
  'rotate-recovery-key': {
    group: 'Ceremonies',
    summary: 'Issue new recovery shares (clusters with auto-unseal)',
    load: () => import('../ceremony/commands/rotate-recovery-key.ts'),
  },
  'migrate-seal': {
    group: 'Ceremonies',
    summary: 'Migrate to another seal without downtime',
    load: () => import('../ceremony/commands/migrate-seal.ts'),
  },
  'recover': {
    group: 'Ceremonies',
    summary: 'Restore a sealed cluster after a failed rotation',
    load: () => import('../ceremony/commands/recover.ts'),
  },
  'rehearse': {
    group: 'Ceremonies',
    summary: 'Practise every ceremony on a temporary local cluster',
    load: () => import('../rehearsal/commands/rehearse.ts'),
  },
  'ceremony': {
    group: 'Ceremonies',
    summary: 'Write, check and run scripts; sign and verify records',
    commands: {
      list: { summary: 'List the kinds of ceremony', load: () => import('../ceremony/commands/ceremony/list.ts') },
      new: { summary: 'Write a script to edit', load: () => import('../ceremony/commands/ceremony/new.ts') },
      check: {
        summary: 'Check a script, and show what it will do',
        load: () => import('../ceremony/commands/ceremony/check.ts'),
      },
      run: { summary: 'Run a script', load: () => import('../ceremony/commands/ceremony/run.ts') },
      resume: {
        summary: 'Continue an interrupted ceremony',
        load: () => import('../ceremony/commands/ceremony/resume.ts'),
      },
      records: {
        summary: 'List the records here, and how to resume unfinished ones',
        load: () => import('../ceremony/commands/ceremony/records.ts'),
      },
      join: {
        summary: 'Take part as a remote custodian',
        load: () => import('../ceremony/commands/ceremony/join.ts'),
      },
      sign: { summary: 'Sign a record with an SSH key', load: () => import('../ceremony/commands/ceremony/sign.ts') },
      verify: {
        summary: 'Verify a record and its signatures',
        load: () => import('../ceremony/commands/ceremony/verify.ts'),
      },
      report: {
        summary: 'Write a record as one HTML page',
        load: () => import('../ceremony/commands/ceremony/report.ts'),
      },
    },
  },
  'custodian': {
    group: 'Ceremonies',
    summary: 'Create your keys, keep your shares, sign rosters',
    commands: {
      'init': {
        summary: 'Create your keys, and the public file that scripts name',
        load: () => import('../ceremony/commands/custodian/init.ts'),
      },
      'check': {
        summary: 'Check that a public key is usable',
        load: () => import('../ceremony/commands/custodian/check.ts'),
      },
      'decrypt': {
        summary: 'Decrypt your share, or prove that you can',
        load: () => import('../ceremony/commands/custodian/decrypt.ts'),
      },
      'shares': {
        summary: 'List your stored shares, and which one is live',
        load: () => import('../ceremony/commands/custodian/shares.ts'),
      },
      'add-share': {
        summary: 'Store an issued share, or one typed from paper',
        load: () => import('../ceremony/commands/custodian/add-share.ts'),
      },
      'delete-share': {
        summary: 'Delete a stored share',
        load: () => import('../ceremony/commands/custodian/delete-share.ts'),
      },
      'paper': {
        summary: 'Write a share to a file for printing',
        load: () => import('../ceremony/commands/custodian/paper.ts'),
      },
      'enroll': {
        summary: 'Put a share of a running cluster on its roster',
        load: () => import('../ceremony/commands/custodian/enroll.ts'),
      },
      'sign': {
        summary: 'Sign a roster with an SSH key',
        load: () => import('../ceremony/commands/custodian/sign.ts'),
      },
      'ticket': {
        summary: 'Issue a token that can give a share to one operation',
        load: () => import('../ceremony/commands/custodian/ticket.ts'),
      },
      'verify': {
        summary: "Verify a roster's signatures",
        load: () => import('../ceremony/commands/custodian/verify.ts'),
      },
    },
  },
  'exec': {
    group: 'Databases and HSMs',
    summary: 'Run a program with secrets that end with it',
    failure: 125,
    load: () => import('../exec/commands/exec.ts'),
  },
  'secrets': {
    group: 'Databases and HSMs',
    summary: 'Find KV secrets that are old, and rotate them',
    commands: {
      due: {
        summary: 'List the secrets that have to be rotated, and their owners',
        load: () => import('../secrets/commands/due.ts'),
      },
      rotate: {
        summary: 'Store the new value that a program makes',
        load: () => import('../secrets/commands/rotate.ts'),
      },
    },
  },
  'db': {
    group: 'Databases and HSMs',
    summary: 'Get database credentials that end with the job',
    commands: {
      'creds': { summary: 'Get one credential, in many formats', load: () => import('../database/commands/creds.ts') },
      'exec': {
        summary: 'Run a program with a credential that ends with it',
        failure: 125,
        load: () => import('../database/commands/exec.ts'),
      },
      'renew': { summary: 'Extend leases', load: () => import('../database/commands/renew.ts') },
      'revoke': {
        summary: 'Revoke credentials, and check that they are gone',
        load: () => import('../database/commands/revoke.ts'),
      },
      'leases': {
        summary: 'List the active credentials, stuck ones first',
        load: () => import('../database/commands/leases.ts'),
      },
      'setup': {
        summary: 'Create roles, policies and logins from one file',
        load: () => import('../database/commands/setup.ts'),
      },
      'doctor': {
        summary: 'Check a role, its revocation, and what was left behind',
        load: () => import('../database/commands/doctor.ts'),
      },
      'rotate-root': {
        summary: "Rotate the connection's own password, and prove it",
        load: () => import('../database/commands/rotate-root.ts'),
      },
    },
  },
  'hsm': {
    group: 'Databases and HSMs',
    summary: 'Set up, test and rotate the HSM keys behind a seal',
    commands: {
      tokens: {
        summary: 'List the tokens that a PKCS#11 library sees',
        load: () => import('../hsm/commands/tokens.ts'),
      },
      init: { summary: 'Give a token its label and its PINs', load: () => import('../hsm/commands/init.ts') },
      keygen: {
        summary: 'Generate a key that never leaves the token',
        load: () => import('../hsm/commands/keygen.ts'),
      },
      inspect: {
        summary: 'List the keys on a token, and what each is fit for',
        load: () => import('../hsm/commands/inspect.ts'),
      },
      test: { summary: 'Test that a key does what a seal needs', load: () => import('../hsm/commands/test.ts') },
      config: {
        summary: "Write the seal's stanzas, or check a server's",
        load: () => import('../hsm/commands/config.ts'),
      },
      doctor: {
        summary: 'Check everything from server to HSM, and name the fix',
        load: () => import('../hsm/commands/doctor.ts'),
      },
      rotate: {
        summary: "Rotate a seal's key, and prove that it is in use",
        load: () => import('../hsm/commands/rotate.ts'),
      },
      plugin: {
        summary: "Install quorate-kms, OpenBao's plugin for a seal",
        load: () => import('../hsm/commands/plugin.ts'),
      },
    },
  },
  'edge': {
    group: 'A running cluster',
    summary: 'Check the proxies and rate limits in front of it',
    commands: {
      check: {
        summary: 'Check from outside that the edge holds, and name the fix',
        load: () => import('../edge/commands/check.ts'),
      },
      refresh: {
        summary: 'Bring block lists and countries to the running proxy',
        load: () => import('../edge/commands/refresh.ts'),
      },
    },
  },
  'access': {
    group: 'A running cluster',
    summary: 'Issue API keys that work only from your networks',
    commands: {
      setup: {
        summary: 'Create roles, their networks and limits from one file',
        load: () => import('../access/commands/setup.ts'),
      },
      doctor: {
        summary: 'Test each role of the file from issue to revocation',
        load: () => import('../access/commands/doctor.ts'),
      },
      key: {
        summary: 'Issue, list, rotate and revoke the keys of a role',
        commands: {
          issue: {
            summary: 'Make a new key, and write it to a file',
            load: () => import('../access/commands/key/issue.ts'),
          },
          list: {
            summary: 'Show who has a key, and which expire',
            load: () => import('../access/commands/key/list.ts'),
          },
          rotate: {
            summary: 'Replace a key while the old one still works',
            load: () => import('../access/commands/key/rotate.ts'),
          },
          revoke: {
            summary: 'Revoke keys, and check that they are gone',
            load: () => import('../access/commands/key/revoke.ts'),
          },
        },
      },
    },
  },
  'shares': {
    group: 'MPC wallets',
    summary: 'Store, refresh and back up the key shares of MPC nodes',
    commands: {
      'setup': {
        summary: 'Create the mounts, policies and logins of the nodes',
        load: () => import('../wallet/commands/shares/setup.ts'),
      },
      'enroll': {
        summary: "Create a node's signing key, and show what to pin",
        load: () => import('../wallet/commands/shares/enroll.ts'),
      },
      'put': { summary: "Encrypt and store this node's share", load: () => import('../wallet/commands/shares/put.ts') },
      'list': {
        summary: 'List the wallets, and the epoch of each',
        load: () => import('../wallet/commands/shares/list.ts'),
      },
      'status': {
        summary: 'Show the epochs, and which losses a wallet survives',
        load: () => import('../wallet/commands/shares/status.ts'),
      },
      'verify': {
        summary: "Verify the stores, or a node's share and backup",
        load: () => import('../wallet/commands/shares/verify.ts'),
      },
      'refresh': {
        summary: 'Bring the nodes to the next epoch',
        load: () => import('../wallet/commands/shares/refresh.ts'),
      },
      'confirm': {
        summary: 'Prove that new shares sign, and retire the old ones',
        load: () => import('../wallet/commands/shares/confirm.ts'),
      },
      'revert': {
        summary: 'Go back to the shares of an earlier epoch',
        load: () => import('../wallet/commands/shares/revert.ts'),
      },
      'backup': {
        summary: "Back this node's share up to its custodians",
        load: () => import('../wallet/commands/shares/backup.ts'),
      },
      'drill': {
        summary: 'Prove that a custodian can open their piece of a backup',
        load: () => import('../wallet/commands/shares/drill.ts'),
      },
      'restore': {
        summary: "Restore this node's share with its custodians",
        load: () => import('../wallet/commands/shares/restore.ts'),
      },
      'replace-key': {
        summary: 'Pin a new signing key for a node',
        load: () => import('../wallet/commands/shares/replace-key.ts'),
      },
    },
  },
  'node': {
    group: 'MPC wallets',
    summary: 'Start an MPC node, and let the nodes trust each other',
    commands: {
      boot: {
        summary: 'Start a node with its verified key share',
        load: () => import('../wallet/commands/node/boot.ts'),
      },
      tls: {
        summary: 'Create, renew and check the TLS certificates of nodes',
        load: () => import('../wallet/commands/node/tls.ts'),
      },
    },
  },
  'separation': {
    group: 'MPC wallets',
    summary: 'Prove that nobody can reach too many key shares',
    commands: {
      export: {
        summary: 'Export who can reach what on a cluster, signed',
        load: () => import('../wallet/commands/separation/export.ts'),
      },
      prove: {
        summary: 'Join the exports, and find who can reach too much',
        load: () => import('../wallet/commands/separation/prove.ts'),
      },
    },
  },
  'deploy': {
    group: 'MPC wallets',
    summary: 'Write what nodes, and the proxies of a cluster, run with',
    commands: {
      systemd: {
        summary: "Write the hardened unit of a wallet's node, or of the watch",
        load: () => import('../wallet/commands/deploy/systemd.ts'),
      },
      kubernetes: {
        summary: 'Write manifests of nodes in their own namespaces',
        load: () => import('../wallet/commands/deploy/kubernetes.ts'),
      },
      haproxy: {
        summary: "Write a cluster's proxy, listeners and rate limits",
        load: () => import('../edge/commands/haproxy.ts'),
      },
    },
  },
  'completion': {
    summary: 'Print completion for bash, zsh, fish or powershell',
    load: async () => ({ command: (await import('./commands/completion.ts')).completionOf(COMMANDS) }),
  },
};

/** Also as the servers' own CLIs are asked. */
const VERSION: readonly string[] = ['--version', '-V', 'version', '-version', '-v'];

/**
 * Runs one command line and returns its exit status. The only place where errors become words and numbers.
 * @param argv the words after `quorate`.
 */
export async function main(argv: readonly string[], streams: Streams): Promise<number> {
  if (argv.length === 1 && VERSION.includes(argv[0] ?? '')) {
    const { version } = await import('../core/build.ts');
    streams.stdout.write(`quorate ${version}\n`);
    return EXIT.done;
  }
  try {
    const { runCommandLine } = await import('./command-line.ts');
    return await runCommandLine(COMMANDS, argv, streams);
  } catch (error) {
    const { reportError } = await import('./terminal/errors.ts');
    return reportError(error, argv, streams);
  }
}

/** Says on `stderr` why what belongs on standard output could not be written there. */
export async function reportUnsaid(error: Error, stderr: Streams['stderr']): Promise<void> {
  const { unsaidLines } = await import('./terminal/errors.ts');
  stderr.write(unsaidLines(error));
}
