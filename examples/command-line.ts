import { parseArgs } from 'node:util';
import { type Handover, NodeError, readHandover } from 'quorate/node';
import { Mailbox, type MailboxOptions } from './mailbox.ts';

/* The command line of the example node. It is independent of the MPC protocol. */

const USAGE = `usage:
  keygen --mailbox FOLDER --node NAME --nodes NAME,NAME... --threshold NUMBER
  refresh --mailbox FOLDER
  reshare --mailbox FOLDER --dealers NAME,NAME... --nodes NAME,NAME...
          --threshold NUMBER [--node NAME --public-key HEX]
  sign MESSAGE_HEX|challenge --mailbox FOLDER [--signers NAME,NAME...]
  public-key

Commands run under "quorate node boot --exec", or read --handover FILE, except
keygen, and reshare on a joining node, which takes --node and --public-key.
--timeout SECONDS limits the wait for the other nodes per round (default: 60).`;

export interface KeygenParameters {
  readonly node: string;
  /** In the same order on all nodes: the position determines a node's index. */
  readonly nodes: readonly string[];
  readonly threshold: number;
}

/** `nodes` and `threshold` describe the new set. A leaving node is only in `dealers`. */
export interface ReshareParameters extends KeygenParameters {
  /** The nodes that pass on their shares: at least the old threshold. */
  readonly dealers: readonly string[];
  readonly publicKey: string;
}

export interface Protocol {
  readonly scheme: string;
  /** Generates a key, and writes this node's share to standard output. */
  readonly keygen: (mailbox: Mailbox, parameters: KeygenParameters) => Promise<void>;
  /** Generates new shares of the same key, and writes this node's share to standard output. */
  readonly refresh: (mailbox: Mailbox, handover: Handover) => Promise<void>;
  /** Moves the key to other nodes, and writes this node's share unless it leaves. A joining node has no handover. */
  readonly reshare?: (mailbox: Mailbox, parameters: ReshareParameters, handover?: Handover) => Promise<void>;
  readonly sign: (mailbox: Mailbox, handover: Handover, message: Uint8Array) => Promise<Uint8Array>;
}

const OPTIONS = {
  'mailbox': { type: 'string' },
  'timeout': { type: 'string', default: '60' },
  'node': { type: 'string' },
  'nodes': { type: 'string' },
  'threshold': { type: 'string' },
  'dealers': { type: 'string' },
  'public-key': { type: 'string' },
  'signers': { type: 'string' },
  'handover': { type: 'string' },
} as const;

type Values = Partial<Record<keyof typeof OPTIONS, string>> & { timeout: string };

export function runNode(protocol: Protocol): void {
  runCommand(protocol).catch(reportFailure);
}

export function reportFailure(error: unknown): void {
  console.error(`error: ${describeError(error)}`);
  process.exitCode = 1;
}

export function describeError(error: unknown): string {
  if (error instanceof NodeError) return `${error.message}\n${error.hint}`;
  return error instanceof Error ? error.message : String(error);
}

async function runCommand(protocol: Protocol): Promise<void> {
  const { positionals, values } = parseArgs({ allowPositionals: true, options: OPTIONS });
  const [command = '', argument = ''] = positionals;
  const isKnown = ['keygen', 'refresh', 'reshare', 'sign', 'public-key'].includes(command);
  if (!isKnown || positionals.length !== (command === 'sign' ? 2 : 1)) throw new Error(USAGE);

  if (command === 'reshare' && values['public-key'] !== undefined) return runReshare(protocol, values);
  if (command === 'keygen') {
    const { node = '' } = values;
    const nodes = values.nodes?.split(',') ?? [];
    const threshold = Number(values.threshold);
    assertParticipants('--nodes', nodes, node, threshold);
    return Mailbox.run(parseMailbox(values), node, nodes, async (mailbox) => {
      await mailbox.agree('start', { command, nodes, threshold });
      await protocol.keygen(mailbox, { node, nodes, threshold });
    });
  }

  const handover = readHandover(values.handover);
  try {
    const { wallet, node } = handover;
    const { scheme, epoch, run, threshold, indexes, commitment, challenge } = handover.current;
    if (scheme !== protocol.scheme) throw new Error(`the wallet's scheme is ${scheme}, not ${protocol.scheme}`);
    if (command === 'reshare') {
      await runReshare(protocol, values, handover);
      return;
    }
    if (command === 'public-key') {
      console.log(commitment[0]);
      return;
    }

    // A refresh needs every node: a node that missed it would be left with a useless share.
    const signers = command === 'sign' ? values.signers?.split(',') : undefined;
    const nodes = (signers ?? Object.keys(indexes)).toSorted();
    if (!nodes.every((name) => Object.hasOwn(indexes, name))) throw new Error('--signers names an unknown node');
    assertParticipants('--signers', nodes, node, threshold);
    const message = argument === 'challenge' ? challenge : parseHex(argument);

    await Mailbox.run(parseMailbox(values), node, nodes, async (mailbox) => {
      // The protocol would fail with mismatched shares too, but without naming the cause.
      await mailbox.agree('start', { command, wallet, epoch, run, commitment, nodes, message });
      if (command === 'refresh') await protocol.refresh(mailbox, handover);
      else console.log(Buffer.from(await protocol.sign(mailbox, handover, message)).toString('hex'));
    });
  } finally {
    handover.wipe();
  }
}

async function runReshare({ reshare }: Protocol, values: Values, handover?: Handover): Promise<void> {
  if (reshare === undefined) throw new Error('this program cannot reshare');
  const node = handover?.node ?? values.node ?? '';
  const publicKey = (handover?.current.commitment[0] ?? values['public-key'] ?? '').toLowerCase();
  const nodes = values.nodes?.split(',') ?? [];
  const dealers = values.dealers?.split(',').toSorted() ?? [];
  const threshold = Number(values.threshold);
  const participants = [...new Set([...dealers, ...nodes])];
  if (!participants.includes(node)) throw new Error('--nodes or --dealers must include this node');
  assertQuorum('--nodes', nodes, threshold);
  assertQuorum('--dealers', dealers, handover?.current.threshold ?? 2);
  await Mailbox.run(parseMailbox(values), node, participants, async (mailbox) => {
    await mailbox.agree('start', { command: 'reshare', publicKey, dealers, nodes, threshold });
    await reshare(mailbox, { node, nodes, threshold, dealers, publicKey }, handover);
  });
}

export function assertParticipants(option: string, nodes: readonly string[], node: string, threshold: number): void {
  if (!nodes.includes(node)) throw new Error(`${option} must include this node`);
  assertQuorum(option, nodes, threshold);
}

function assertQuorum(option: string, nodes: readonly string[], threshold: number): void {
  if (new Set(nodes).size !== nodes.length) throw new Error(`${option} names a node twice`);
  if (!Number.isInteger(threshold) || threshold < 2) throw new Error('the threshold must be 2 or more');
  if (nodes.length < threshold) throw new Error(`${option} must name at least ${threshold} nodes`);
}

export function parseMailbox({ mailbox, timeout }: { mailbox?: string; timeout: string }): MailboxOptions {
  if (mailbox === undefined) throw new Error('--mailbox is required');
  if (!(Number(timeout) > 0)) throw new Error('--timeout must be a positive number of seconds');
  return { folder: mailbox, timeoutMs: Number(timeout) * 1000 };
}

export function parseHex(text: string): Uint8Array {
  if (!/^([\da-f]{2})*$/i.test(text)) throw new Error('the message must be hexadecimal, or the word "challenge"');
  return Uint8Array.from(Buffer.from(text, 'hex'));
}
