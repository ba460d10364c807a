import type { ShareOrigin, ShareUse, NewQuorum } from './facts.ts';

const SHARE_NAMES: Readonly<Record<ShareOrigin, string>> = {
  current: 'Your share',
  previous: 'Your share of an EARLIER generation',
  new: 'Your new share',
  unlisted: 'A share that your roster does not list',
};

/**
 * Returns the sentences that a custodian confirms: where the share goes, and who can do what afterwards. They contain
 * no text from the invitation, except names that the decision has compared with the custodian's own files.
 * @param target the name of the cluster or namespace.
 */
export function describeShareUse(use: ShareUse, target: string): string {
  const sent = `${SHARE_NAMES[use.share]} will be sent to the servers of ${target}`;
  switch (use.use) {
    case 'compare':
    case 'decrypt':
      return 'Your share is decrypted and checked on this machine. It is not sent.';
    case 'unseal':
      return `${sent}, to unseal ${use.peers.join(', ')}. ${UNSEAL_OUTCOMES[use.after ?? 'seal']}`;
    case 'rotation':
      return `${sent}, to authorise the rotation. Once the new shares are verified, ${describeQuorum(use.quorum)} control ${target}, and today's shares are void.${describeNewKeys(use.quorum)}`;
    case 'verification':
      return `${sent}, to put the new shares into effect. Afterwards, ${describeQuorum(use.quorum)} control ${target}, and the old shares are void.`;
    case 'drill':
      return `${sent}, to test it in a drill. Nothing changes. If the administrator did not cancel the drill, it would take ${describeQuorum(use.quorum)} to put its test shares into effect.`;
    case 'root-key-only':
      return `${sent}, to rotate the root key. The server keeps the new key, no shares are issued, and the recovery shares stay valid.`;
    case 'root-token':
      return `${sent}, to generate a root token. You are trusting one machine: with this token, the administrator can read and change everything in ${target}. The server does not limit the token to the script's plan; only its audit log shows what was done.`;
    case 'backup-piece':
      return `Your part of the backup passphrase will be encrypted to the MPC node ${use.node} of ${use.wallet}. With enough parts, that node can read the key share in its backup, even if the script says that this is a trial.`;
    case 'backup-pieces':
      return `Your parts of the backup passphrases of ${use.wallets.join(', ')} will be encrypted to the MPC node ${use.node}. With enough parts, that node can read the key shares and keys in these backups.`;
  }
}

const UNSEAL_OUTCOMES = {
  seal: 'Afterwards, all existing tokens and credentials work again.',
  init: "The servers do not report who received the first shares, so you are trusting the administrator's machine until the first rotation.",
  restore:
    'Afterwards, the tokens and credentials in the restored snapshot work again. The servers do not report which snapshot that is.',
} as const;

const KEY_REMARKS = {
  known: '',
  changed: ' (with a CHANGED key)',
  unknown: ' (with a key that is NOT in your roster)',
};

function describeQuorum({ holders, threshold }: NewQuorum): string {
  const names = holders.map(({ name, key }) => `${name}${KEY_REMARKS[key]}`).join(', ');
  if (holders.length === 1) return `${names} ALONE`;
  return threshold === holders.length ? `all of ${names}` : `any ${threshold} of ${names}`;
}

function describeNewKeys({ holders }: NewQuorum): string {
  const keys = holders.flatMap(({ name, pgp, key }) => (key === 'known' ? [] : [`${name}: ${pgp}`]));
  return keys.length === 0 ? '' : ` Agree only if each owner has read you their fingerprint. ${keys.join('; ')}`;
}
