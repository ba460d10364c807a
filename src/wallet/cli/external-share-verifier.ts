import type { CommandContext } from '../../cli/command-context.ts';
import { concatBytes } from '../../core/bytes.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { ShareHeader } from '../shares/envelope.ts';
import type { Wallet } from '../shares/share-version-state.ts';
import { encodeBase64Bytes } from '../shares/exec-with-shares.ts';
import type { MpcNode } from '../shares/mpc-node-types.ts';

const VERIFIER_TIMEOUT_MS = 60_000;

type Headers = readonly Omit<ShareHeader, 'hash'>[];

/**
 * Runs a wallet's verifier on an epoch's public data, and on a node's share if `nodeShare` is given.
 * @throws QuorateError `commitment-mismatch` if the verifier rejects the input; `program-missing`, `program-failed`.
 */
export async function verifyShareWithExternalProgram(
  context: CommandContext,
  program: string,
  headers: Headers,
  nodeShare?: { readonly node: string; readonly share: Uint8Array },
): Promise<void> {
  const { run } = await context.programs();
  const [first] = headers;
  const { wallet, epoch, scheme, threshold, previous, commitment, run: runId } = first ?? {};
  const nodes = headers.map(({ node, index }) => ({ node, index }));
  const json = JSON.stringify({
    wallet,
    epoch,
    scheme,
    threshold,
    previous,
    commitment,
    run: runId,
    nodes,
    node: nodeShare?.node,
  });
  const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
  const share = nodeShare && encodeBase64Bytes(nodeShare.share);
  const stdin = share
    ? concatBytes([encode(`${json.slice(0, -1)},"share":"`), share, encode('"}\n')])
    : encode(`${json}\n`);
  try {
    const { status, stdout } = await run({
      program,
      args: [],
      stdin,
      statuses: [0, 1],
      timeout: VERIFIER_TIMEOUT_MS,
      signal: context.signal,
      hint: 'The share verifier program must exit with 0 for valid input, and with 1 for invalid input.',
    });
    stdout.fill(0);
    if (status === 0) return;
  } finally {
    share?.fill(0);
    stdin.fill(0);
  }
  const subject = nodeShare === undefined ? 'public commitment' : `share on ${nodeShare.node}`;
  throw new QuorateError(
    'commitment-mismatch',
    `the verifier program reports that key share epoch ${epoch ?? 0} has an invalid ${subject}`,
    {
      hint: 'Do not use these shares. Run the MPC protocol again on all nodes.',
    },
  );
}

/** Runs the verifier on public data only. Warns if it is missing: such a verifier need not be on every machine. */
export async function verifyCommitmentWithExternalProgram(
  context: CommandContext,
  program: string,
  headers: Headers,
): Promise<void> {
  try {
    await verifyShareWithExternalProgram(context, program, headers);
  } catch (error) {
    if (!isQuorateError(error, 'program-missing')) throw error;
    context.output.warn(
      `the key share's public commitment was not checked here, because the verifier ${program} is not installed`,
    );
  }
}

/** Returns the function with which a node runs the wallet's verifier, or undefined if the wallet has none. */
export function createExternalShareVerifier(context: CommandContext, { verifier }: Wallet): MpcNode['verify'] {
  if (verifier === undefined) return undefined;
  const { program, readsShare } = verifier;
  return (headers, nodeShare) =>
    readsShare
      ? verifyShareWithExternalProgram(context, program, headers, nodeShare)
      : verifyCommitmentWithExternalProgram(context, program, headers);
}
