export interface Options {
  /** Default: a wallet whose nodes never change. */
  readonly kind?: 'resharing' | 'keyring';
  /** A keyring always has backups. */
  readonly backups: boolean;
  /** Whether disks are lost and stores are restored. */
  readonly losses: boolean;
  /** People and programs break the manual's rules, to show that the invariants can fail. */
  readonly careless?: boolean;
}

/** The ways in which a wallet came to sign again, or a keyring to open its records. */
export type Recovery =
  | 'none needed'
  | 'republish'
  | 'restore'
  | 'revert'
  | 'go back'
  | 'undo the edit'
  | 'reshare'
  | 'abandon'
  | 'retired'
  | 'lost';

export interface Outcome {
  readonly log: readonly string[];
  readonly recoveries: readonly Recovery[];
  readonly violations: readonly string[];
  readonly retirements: number;
  /** The changes that took effect, to show that the histories reach them. */
  readonly reached: readonly string[];
  /** Whether one more refresh or rotation came to its end after the recovery. */
  readonly isAlive: boolean;
}
