import { parseArgs } from 'node:util';
import { type Handover, NodeError, readHandover } from 'quorate/node';
import { Mailbox, type MailboxOptions } from './mailbox.ts';

/* The command line of the example node. It is independent of the MPC protocol. */

const USAGE = `usage:
  keygen --mailbox FOLDER --node NAME --nodes NAME,NAME... --threshold NUMBER
  refresh --mailbox FOLDER
  sign MESSAGE_HEX|challenge --mailbox FOLDER [--signers NAME,NAME...]
  public-key

All commands but keygen run under "quorate node boot --exec", or read --handover FILE.
--timeout SECONDS limits the wait for the other nodes in each round (default: 60).`;

export interface KeygenParameters {
  readonly node: string;
  /** In the same order on all nodes: the position determines a node's index. */
  readonly nodes: readonly string[];
  readonly threshold: number;
}

export interface Protocol {
  readonly scheme: string;
  /** Generates a key, and writes this node's share to standard output. */
  readonly keygen: (mailbox: Mailbox, parameters: KeygenParameters) => Promise<void>;
  /** Generates new shares of the same key, and writes this node's share to standard output. */
  readonly refresh: (mailbox: Mailbox, handover: Handover) => Promise<void>;
  readonly sign: (mailbox: Mailbox, handover: Handover, message: Uint8Array) => Promise<Uint8Array>;
}

export function runNode(protocol: Protocol): void {
  runCommand(protocol).catch((error: unknown) => {
    console.error(`error: ${error instanceof Error ? error.message : String(error)}`);
    if (error instanceof NodeError) console.error(error.hint);
    process.exitCode = 1;
  });
}

async function runCommand(protocol: Protocol): Promise<void> {
  const { positionals, values } = parseArgs({
    allowPositionals: true,
    options: {
      mailbox: { type: 'string' },
      timeout: { type: 'string', default: '60' },
      node: { type: 'string' },
      nodes: { type: 'string' },
      threshold: { type: 'string' },
      signers: { type: 'string' },
      handover: { type: 'string' },
    },
  });
  const [command = '', argument = ''] = positionals;
  const isKnown = ['keygen', 'refresh', 'sign', 'public-key'].includes(command);
  if (!isKnown || positionals.length !== (command === 'sign' ? 2 : 1)) throw new Error(USAGE);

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

function assertParticipants(option: string, nodes: readonly string[], node: string, threshold: number): void {
  if (!nodes.includes(node)) throw new Error(`${option} must include this node`);
  if (new Set(nodes).size !== nodes.length) throw new Error(`${option} names a node twice`);
  if (!Number.isInteger(threshold) || threshold < 2) throw new Error('the threshold must be 2 or more');
  if (nodes.length < threshold) throw new Error(`${option} must name at least ${threshold} nodes`);
}

function parseMailbox({ mailbox, timeout }: { mailbox?: string; timeout: string }): MailboxOptions {
  if (mailbox === undefined) throw new Error('--mailbox is required');
  if (!(Number(timeout) > 0)) throw new Error('--timeout must be a positive number of seconds');
  return { folder: mailbox, timeoutMs: Number(timeout) * 1000 };
}

function parseHex(text: string): Uint8Array {
  if (!/^([\da-f]{2})*$/i.test(text)) throw new Error('the message must be hexadecimal, or the word "challenge"');
  return Uint8Array.from(Buffer.from(text, 'hex'));
}
