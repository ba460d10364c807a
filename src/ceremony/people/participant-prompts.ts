import type { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { SealStatus } from '../../vault/cluster/peer.ts';

/** The information shown at the prompt for the next share. */
export interface SharePromptDetails {
  readonly cluster: string;
  readonly needed: number;
  readonly given: number;
  /** The total number of shares. */
  readonly shares?: number;
  /** Holders who have already submitted their share in this ceremony. */
  readonly present: readonly string[];
  readonly peers: readonly { readonly name: string; readonly status: string }[];
  /** The requested shares, such as `the new shares`, if several generations exist. `holders` lists their custodians. */
  readonly wanted?: string;
  /** True if the shares issued by this ceremony are requested, not the previous ones. */
  readonly isNew?: boolean;
  readonly holders?: readonly string[];
  /** True if the threshold has been reached, and a further share is only tested. */
  readonly isOptional?: boolean;
  /** Paths of issued share files by holder, if they are on this machine, as in an init. */
  readonly issued?: ReadonlyMap<string, string>;
}

/** A typed or decrypted share, and the name that its custodian gave, if any. The receiver wipes it. */
export interface ShareInput {
  readonly text: Secret;
  readonly who?: string;
}

/** Evidence that a custodian has decrypted their share. Contains the share's fingerprint, never the share. */
export interface ShareDecryptionConfirmation {
  readonly x: string;
  readonly salt: string;
  /** 64 hexadecimal digits. */
  readonly sha256: string;
  readonly how: string;
}

export interface IssuedShare {
  readonly holder: string;
  /** The file with the share as the server sent it: encrypted, or plaintext in a lab's init. */
  readonly file: string;
  readonly ciphertext: Uint8Array;
  /** True for the only share of a 1-of-1 split, which has 32 bytes and no x-coordinate. */
  readonly single: boolean;
  /** The holders of the shares already verified, by x-coordinate. */
  readonly taken: ReadonlyMap<string, string>;
  /** True if every custodian has an SSH key, so that the ceremony can be resumed with `--remote`. */
  readonly canGoRemote?: boolean;
}

/** A script's command that restarts a peer in place of an operator. A rehearsal never runs it. */
export interface RestartCommand {
  /** The command line, run by `sh`. */
  readonly line: string;
  /** The host of the peer's address. */
  readonly host: string;
  /** The working directory. */
  readonly folder: string;
}

/** A manual step in machine-readable form, so that a program can carry it out on a temporary cluster. */
export type ManualServerTask =
  | { readonly action: 'restart'; readonly peer: string; readonly command?: RestartCommand }
  | { readonly action: 'stop' | 'start-empty'; readonly peer: string }
  /** A restart with the new seal stanza. With `both`, the old stanza is kept too. */
  | { readonly action: 'change-seal'; readonly peer: string; readonly seals: 'both' | 'new' }
  | { readonly action: 'set-data-aside' };

/** A step that participants do by hand: text to read aloud, and fields to write down. */
export interface ManualStep {
  readonly say: string;
  readonly fields: readonly string[];
  readonly task?: ManualServerTask | undefined;
}

/**
 * The ceremony's interface to its participants: a terminal, a rehearsal's simulated custodians, or files given to an
 * unattended run. Every method may throw QuorateError `cancelled` or `terminal-needed`.
 */
export interface ParticipantInteraction {
  /** Prints a line. `asIs` disables wrapping, for a line that users copy. */
  say(line: string, options?: { readonly asIs?: boolean }): void;
  /** Shows a progress indicator during `work`. `update` changes its text. */
  progress<T>(title: string, work: (update: (text: string) => void) => Promise<T>): Promise<T>;
  /** Returns the next share, or null if no more will be submitted. */
  nextShare(request: SharePromptDetails): Promise<ShareInput | null>;
  /** Shows the custodian why their share was not sent. Rethrows `error` if no retry is possible. */
  refused(error: QuorateError): Promise<void>;
  /** Has one custodian decrypt their new share, and returns its fingerprint. */
  prove(share: IssuedShare): Promise<ShareDecryptionConfirmation>;
  /** Decrypts a message that is encrypted to the administrator, such as the root token. */
  decrypt(label: string, message: Uint8Array, pgpFingerprint: string | undefined): Promise<Secret>;
  /**
   * Lends `work` a function that decrypts a custodian's messages, for which their key is unlocked only once. Absent if
   * each message must be submitted separately.
   */
  withCustodianKey?(
    who: string,
    work: (decrypt: (message: Uint8Array) => Promise<Secret>) => Promise<void>,
  ): Promise<void>;
  /** Prompts twice for a new password. */
  newPassword(question: string): Promise<Secret>;
  password(question: string): Promise<Secret>;
  act(step: ManualStep): Promise<Readonly<Record<string, string>>>;
  /** Asks for a typed confirmation of a deviation from the plan. Returns true if confirmed. */
  acceptException(question: string, confirmationText: string): Promise<boolean>;
  /** Asks whether to keep or discard shares that another client submitted earlier. */
  foreignProgress(peer: string, status: Pick<SealStatus, 'progress' | 'threshold'>): Promise<'go on' | 'reset'>;
}
