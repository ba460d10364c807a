export type NodeErrorCode =
  | 'handover-missing'
  | 'handover-outdated'
  | 'handover-invalid'
  | 'handover-wiped'
  | 'share-invalid'
  | 'output-terminal'
  | 'output-failed'
  | 'keyring-missing'
  | 'key-id-invalid'
  | 'key-version-missing'
  | 'key-version-imported'
  | 'record-invalid'
  | 'record-rejected';

/** The error of every function in `quorate/node`. It never quotes the input, and has no `cause` that could. */
export class NodeError extends Error {
  override readonly name: string = 'NodeError';
  readonly code: NodeErrorCode;
  readonly hint: string;

  constructor(code: NodeErrorCode, message: string, hint: string) {
    super(message);
    this.code = code;
    this.hint = hint;
  }
}
