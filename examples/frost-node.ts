import { createHash } from 'node:crypto';
import { writeShare } from 'quorate/node';
import { runNode } from './command-line.ts';
import { reshare } from './frost-reshare.ts';
import { type FrostKey, keygen, lookUp, refresh, sign } from './frost.ts';

/*
 * An example MPC node for one wallet, with FROST. It stores nothing itself.
 *
 *   node frost-node.ts keygen --mailbox m1 --node north --nodes north,south --threshold 2 |
 *     quorate shares put treasury --from-json
 *   quorate node boot treasury --exec -- node frost-node.ts sign challenge --mailbox m2
 *   quorate node boot treasury --exec -- node frost-node.ts refresh --mailbox m3 |
 *     quorate shares put treasury --from-json
 */

const SCHEME = 'feldman-ed25519';

/** Writes the share for `quorate shares put --from-json`. */
function publish(node: string, { indexes, commitment, share }: FrostKey): void {
  try {
    // The commitment is random and the same on all nodes, so its hash identifies this run.
    const run = createHash('sha256').update(commitment.join('')).digest('hex');
    writeShare({ scheme: SCHEME, index: lookUp(indexes, node), commitment, run, share });
  } finally {
    share.fill(0);
  }
}

runNode({
  scheme: SCHEME,
  keygen: async (mailbox, parameters) => {
    publish(parameters.node, await keygen(mailbox, parameters));
  },
  refresh: async (mailbox, { node, current }) => {
    publish(node, await refresh(mailbox, node, current));
  },
  reshare: async (mailbox, parameters, handover) => {
    const key = await reshare(mailbox, parameters, handover?.current);
    if (key !== undefined) publish(parameters.node, key);
  },
  sign: (mailbox, { node, current }, message) => sign(mailbox, node, current, message),
});
