import type { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { SealStatus } from '../../vault/cluster/peer.ts';

/** What a person is told while quorate waits for the next share. */
export interface SharePromptDetails {
  readonly cluster: string;
  readonly needed: number;
  readonly given: number;
  /** How many shares there are in all. */
  readonly shares?: number;
  /** Holders who have given theirs in this ceremony. */
  readonly present: readonly string[];
  readonly peers: readonly { readonly name: string; readonly status: string }[];
  /** Where shares of several generations exist: which is wanted (`the new shares`), and who holds them. */
  readonly wanted?: string;
  /** The shares that this ceremony has issued are wanted, in place of those from before. */
  readonly isNew?: boolean;
  readonly holders?: readonly string[];
  /** Where the issued shares of holders lie, for those that are at hand, as in an init. */
  readonly issued?: ReadonlyMap<string, string>;
}

/** A share as text or as it was decrypted, and whose it should be where the person said so. Wiped by the receiver. */
export interface ShareInput {
  readonly text: Secret;
  readonly who?: string;
}

/** That a custodian has read their share, told by the share's fingerprint and never by the share. */
export interface ShareDecryptionConfirmation {
  readonly x: string;
  readonly salt: string;
  /** 64 hexadecimal digits. */
  readonly sha256: string;
  readonly how: string;
}

export interface IssuedShare {
  readonly holder: string;
  /** The file with the share as the server sent it: encrypted, or in a lab's init in clear. */
  readonly file: string;
  readonly ciphertext: Uint8Array;
  /** The only share of a 1 of 1, which has 32 bytes and no x. */
  readonly single: boolean;
  /** x-coordinates that other custodians have proved, and whose they are. */
  readonly taken: ReadonlyMap<string, string>;
  /** Every custodian has an SSH key, so that the ceremony can be resumed with `--remote`. */
  readonly canGoRemote?: boolean;
}

/** A script's command that restarts a peer in place of an operator. A rehearsal never runs it. */
export interface RestartCommand {
  /** For `sh`. */
  readonly line: string;
  /** The host of the peer's address. */
  readonly host: string;
  /** The working directory. */
  readonly folder: string;
}

/** An instruction to an operator, for a program that carries it out on a temporary cluster. */
export type ServerOperatorInstruction =
  | { readonly action: 'restart'; readonly peer: string; readonly command?: RestartCommand }
  | { readonly action: 'stop' | 'start-empty'; readonly peer: string }
  /** A restart with the new seal's stanza, and with `both` the old seal's too. */
  | { readonly action: 'change-seal'; readonly peer: string; readonly seals: 'both' | 'new' }
  | { readonly action: 'set-data-aside' };

/** A step that only people can do: text read aloud, and fields to write down. */
export interface ManualStep {
  readonly say: string;
  readonly fields: readonly string[];
  readonly task?: ServerOperatorInstruction | undefined;
}

/**
 * The people in the room, as a ceremony sees them: a terminal, a rehearsal's made-up custodians, or files given
 * to an unattended run. Every method may throw QuorateError `cancelled` or `terminal-needed`.
 */
export interface ParticipantInteraction {
  /** `asIs`: a line that people copy, which must not be broken. */
  say(line: string, options?: { readonly asIs?: boolean }): void;
  /** Shows that work goes on; `update` changes the text. */
  progress<T>(title: string, work: (update: (text: string) => void) => Promise<T>): Promise<T>;
  /** The next share, or null when nobody is going to give another. */
  nextShare(request: SharePromptDetails): Promise<ShareInput | null>;
  /** Tells the giver by name why their share was not sent. Throws what it is given where nobody can try again. */
  refused(error: QuorateError): Promise<void>;
  /** Has one custodian decrypt their new share and takes the fingerprint. */
  prove(share: IssuedShare): Promise<ShareDecryptionConfirmation>;
  /** Decrypts a message to the administrator (the root token). */
  decrypt(what: string, message: Uint8Array, pgpFingerprint: string | undefined): Promise<Secret>;
  /** A new password, asked twice. */
  newPassword(question: string): Promise<Secret>;
  password(question: string): Promise<Secret>;
  act(step: ManualStep): Promise<Readonly<Record<string, string>>>;
  /** Asks for a typed confirmation of something that deviates from the plan; true when it was given. */
  acceptException(question: string, typed: string): Promise<boolean>;
  /** Shares were given by somebody else before: go on with them, or start from zero. */
  foreignProgress(peer: string, status: Pick<SealStatus, 'progress' | 'threshold'>): Promise<'go on' | 'reset'>;
}
