import { parseArgs } from 'node:util';
import { readKeyring } from 'quorate/node';
import { assertParticipants, parseHex, parseMailbox, reportFailure } from './command-line.ts';
import { sendRequest, serveRequests } from './control-socket.ts';
import { CustomerKeys } from './customer-keys.ts';
import { keygen, sign } from './frost.ts';
import { Mailbox } from './mailbox.ts';

/*
 * An example MPC node of a platform, with one FROST key for each customer. It boots once, with its keyring. From then
 * on it needs neither quorate nor Vault: it seals each new share, and keeps the record in its own database.
 *
 *   quorate node boot customers --exec -- node platform-node.ts serve --database north.db --socket north.sock &
 *   node platform-node.ts create alice --nodes north,south --threshold 2 --mailbox m1 --socket north.sock
 *   node platform-node.ts sign alice c0ffee --mailbox m2 --socket north.sock
 */

const USAGE = `usage, each with --socket FILE:
  serve --database FILE      start the node, under "quorate node boot --exec"
  create KEY_ID --mailbox FOLDER --nodes NAME,NAME... --threshold NUMBER
  sign KEY_ID MESSAGE_HEX --mailbox FOLDER [--signers NAME,NAME...]
  public-key KEY_ID
  status                     print the keyring's current version
  reseal                     seal all records with the keyring's current version
  usage                      print the report for "quorate keyring destroy"
  samples                    print records for "quorate shares restore --trial"
  stop`;

const OPTIONS = {
  socket: { type: 'string' },
  database: { type: 'string' },
  mailbox: { type: 'string' },
  timeout: { type: 'string', default: '60' },
  nodes: { type: 'string' },
  threshold: { type: 'string' },
  signers: { type: 'string' },
} as const;

type Values = Partial<Record<keyof typeof OPTIONS, string>> & { timeout: string };

async function main(args: string[]): Promise<void> {
  const { positionals, values } = parseArgs({ args, allowPositionals: true, options: OPTIONS });
  if (values.socket === undefined) throw new Error(USAGE);
  if (positionals[0] !== 'serve') console.log(await sendRequest(values.socket, args));
  else if (values.database === undefined) throw new Error(USAGE);
  else await serve(values.socket, values.database);
}

async function serve(socket: string, database: string): Promise<void> {
  const keyring = readKeyring();
  const keys = new CustomerKeys(database, keyring);
  const stopping = new AbortController();
  const stop = (): string => {
    stopping.abort();
    return 'stopping';
  };
  process.once('SIGTERM', stop).once('SIGINT', stop);
  try {
    await serveRequests(socket, stopping.signal, async (args) => {
      const { positionals, values } = parseArgs({ args, allowPositionals: true, options: OPTIONS });
      const [command, keyId, message] = positionals;
      if (command === 'status') return `sealing with version ${keyring.current ?? 'none'}`;
      if (command === 'reseal') return `resealed ${await keys.reseal()} records`;
      if (command === 'usage') return JSON.stringify(keys.createUsageReport());
      if (command === 'samples') return keys.createSamples();
      if (command === 'stop') return stop();
      if (keyId === undefined) throw new Error(USAGE);
      if (command === 'public-key') return keys.use(keyId, ({ commitment }) => commitment[0] ?? '');
      if (command === 'create') return createKey(keys, keyring.node, keyId, values);
      if (command === 'sign' && message !== undefined) return signMessage(keys, keyring.node, keyId, message, values);
      throw new Error(USAGE);
    });
  } finally {
    keys.close();
    keyring.wipe();
  }
}

/** @returns the public key, once every node has stored its share. Only then may the key receive funds. */
function createKey(keys: CustomerKeys, node: string, keyId: string, values: Values): Promise<string> {
  const nodes = values.nodes?.split(',') ?? [];
  const threshold = Number(values.threshold);
  assertParticipants('--nodes', nodes, node, threshold);
  return Mailbox.run(parseMailbox(values), node, nodes, async (mailbox) => {
    if (keys.has(keyId)) throw new Error('this node already has a key with that ID');
    await mailbox.agree('start', { command: 'create', keyId, nodes, threshold });
    const key = await keygen(mailbox, { node, nodes, threshold });
    try {
      keys.add(keyId, key);
    } finally {
      key.share.fill(0);
    }
    const publicKey = await keys.use(keyId, ({ commitment }) => commitment[0] ?? '');
    await mailbox.agree('stored', { publicKey });
    return publicKey;
  });
}

function signMessage(keys: CustomerKeys, node: string, keyId: string, hex: string, values: Values): Promise<string> {
  const message = parseHex(hex);
  return keys.use(keyId, (key) => {
    const nodes = (values.signers?.split(',') ?? Object.keys(key.indexes)).toSorted();
    assertParticipants('--signers', nodes, node, key.commitment.length);
    return Mailbox.run(parseMailbox(values), node, nodes, async (mailbox) => {
      await mailbox.agree('start', { command: 'sign', keyId, commitment: key.commitment, nodes, message });
      return Buffer.from(await sign(mailbox, node, key, message)).toString('hex');
    });
  });
}

main(process.argv.slice(2)).catch(reportFailure);
