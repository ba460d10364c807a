import { join } from 'node:path';
import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { createNewFile, ignoreMissingFile, readFileWithLimit } from '../../../core/files/files.ts';
import type { InitResponse, Peer } from '../../../vault/cluster/peer.ts';
import type { CeremonyContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { decodeEncryptedShare, writeIssuedShareFiles } from '../../shares/save-issued-shares.ts';
import { type PgpKeysByOwner, requirePgpKey } from '../../shares/pgp-keys.ts';
import { slugifyPersonName } from '../../../ceremony-protocol/scripts/common-fields.ts';
import type { InitScript } from '../../../ceremony-protocol/scripts/init.ts';
import { pollUntil } from '../../../core/retry.ts';
import { ROOT_TOKEN_HOLDER_NAME } from '../../../record/issued-shares.ts';

const REPLY_FILE = 'init-reply.json';
const SHARES_COMPROMISED_HINT = 'Treat all shares of this init as compromised: wipe the storage and start over.';
/** Long, because the shares are returned only once: timing out on a slow server loses them. */
export const INIT_TIMEOUT_MS = 300_000;
const INIT_VISIBLE_TIMEOUT_MS = 3000;
const POLL_INTERVAL_MS = 300;

/**
 * Returns the path of a custodian's share, relative to the ceremony folder. The file is an OpenPGP message, or
 * plaintext with `insecure-plain-shares`.
 */
export function getIssuedSharePath(script: InitScript, name: string): string {
  return join('issued', `${slugifyPersonName(name)}.${script['insecure-plain-shares'] ? 'share' : 'pgp'}`);
}

function rootTokenFile(script: InitScript): string {
  return join('issued', script['insecure-plain-shares'] ? 'root-token' : 'root-token.pgp');
}

/** Reads the root token as the server sent it: an OpenPGP message, or plaintext with `insecure-plain-shares`. */
export async function readRootToken(script: InitScript, run: Pick<CeremonyContext, 'folder'>): Promise<Uint8Array> {
  return readFileWithLimit(join(run.folder, rootTokenFile(script)));
}

/**
 * Sends the init request, whose response cannot be fetched again. The response file is created exclusively and synced
 * before the request, and the response is saved before the shares are used. The shares in it are encrypted to the
 * custodians.
 */
export function initialiseClusterStep(script: InitScript, keys: PgpKeysByOwner): CeremonyStep {
  return {
    id: 'initialise',
    title: `${script.namespace === undefined ? 'initialise one peer' : `create the namespace ${script.namespace}`} with ${script.shares} key shares, threshold ${script.threshold}, ${script['insecure-plain-shares'] ? 'all IN PLAINTEXT, for testing only' : 'each encrypted to its custodian'}`,
    who: 'administrator',

    async done(run) {
      const peer = firstPeer(run);
      const { initialised } = await peer.sealStatus({ signal: run.signal });
      const savedResponse = await ignoreMissingFile(readFileWithLimit(join(run.folder, REPLY_FILE)));
      if (!initialised && (savedResponse === undefined || savedResponse.length === 0)) return false;
      if (savedResponse === undefined || savedResponse.length === 0) throw responseLostError(peer);
      if (!initialised) {
        const problem =
          peer.namespace === '' ? `${peer.name} is not initialised` : `there is no namespace ${peer.namespace}`;
        throw new QuorateError(
          'ceremony-interrupted',
          `${problem}, but this ceremony has already issued shares for it`,
          {
            hint: 'The storage has been wiped since then. Start a new ceremony in a new folder.',
          },
        );
      }
      await issueFiles(run, script, parseReply(savedResponse));
      return true;
    },

    async run(run) {
      const peer = firstPeer(run);
      const seal = await peer.sealStatus({ signal: run.signal });
      const recovery = seal.type !== 'shamir';
      const encryption = script['insecure-plain-shares']
        ? {}
        : {
            pgpKeys: script.custodians.map(({ name }) => requirePgpKey(keys, name).binaryBase64),
            ...(script.namespace === undefined
              ? { rootTokenPgpKey: requirePgpKey(keys, ROOT_TOKEN_HOLDER_NAME).binaryBase64 }
              : {}),
          };
      const responseFile = await createNewFile(join(run.folder, REPLY_FILE)).catch((error: unknown) => {
        // An earlier attempt left the file empty; `done` has confirmed that the peer is not initialised.
        if (isQuorateError(error, 'file-exists')) return reopenEmpty(join(run.folder, REPLY_FILE));
        throw error;
      });
      let response: InitResponse;
      try {
        const request = { shares: script.shares, threshold: script.threshold, ...encryption, recovery };
        response = await peer.initialise(request, { timeout: INIT_TIMEOUT_MS });
        await response.raw.expose((bytes) => responseFile.writeFile(bytes));
        await responseFile.sync();
      } catch (error) {
        throw await diagnoseFailedInit(peer, error);
      } finally {
        await responseFile.close();
      }
      await run.record({
        event: 'request',
        peer: peer.name,
        request: `PUT ${peer.initPath}`,
        expected: { status: 200, shares: script.shares },
        actual: { status: 200, shares: response.shares.length },
      });
      try {
        await issueFiles(run, script, { shares: response.shares.map(asText), rootToken: asText(response.rootToken) });
      } finally {
        for (const secret of [response.raw, response.rootToken, ...response.shares]) secret.wipe();
      }
    },
  };
}

/** Writes one file per custodian, so that each can be handed over separately. Keeps existing files. */
async function issueFiles(
  run: CeremonyContext,
  script: InitScript,
  response: { shares: readonly string[]; rootToken: string },
): Promise<void> {
  if (response.shares.length !== script.shares) {
    throw new QuorateError(
      'server-response',
      `requested ${script.shares} shares, but the server returned ${response.shares.length}`,
      {
        hint: `Nothing was unsealed yet. The response is in ${REPLY_FILE}. ${formatStartOverHint(run.cluster.namespace)}`,
      },
    );
  }
  const isPlaintext = script['insecure-plain-shares'];
  const files = [
    ...script.custodians.map(({ name, pgp }, index) => ({
      who: name,
      pgp: pgp?.fingerprint,
      file: getIssuedSharePath(script, name),
      text: response.shares[index] ?? '',
    })),
    {
      who: ROOT_TOKEN_HOLDER_NAME,
      pgp: script['root-token']?.pgp.fingerprint,
      file: rootTokenFile(script),
      text: response.rootToken,
    },
    // A namespace has no root token.
  ].filter(({ text }) => text !== '');
  const issued = files.map(({ text, ...one }) => ({
    ...one,
    content: isPlaintext
      ? new TextEncoder().encode(text)
      : decodeEncryptedShare(text, one.who, SHARES_COMPROMISED_HINT),
  }));
  await writeIssuedShareFiles(run, issued);
  if (!isPlaintext || run.events.some(({ event }) => event === 'exception')) return;
  await run.record({
    event: 'exception',
    expected: 'the server encrypts the shares and root token to their holders',
    happened: 'the shares and root token were issued in plaintext, and are stored in issued/',
    decision: 'the ceremony script sets insecure-plain-shares',
    by: 'the script',
  });
}

function parseReply(bytes: Uint8Array): { shares: readonly string[]; rootToken: string } {
  try {
    const body = JSON.parse(new TextDecoder().decode(bytes)) as Record<string, unknown>;
    // For a namespace, the shares are hex-encoded and nested under `data`.
    const { key_shares: namespaceShares } = (body['data'] ?? {}) as { key_shares?: unknown };
    if (Array.isArray(namespaceShares)) {
      return {
        shares: namespaceShares.map((hex) => Buffer.from(String(hex), 'hex').toString('base64')),
        rootToken: '',
      };
    }
    const recoveryKeys = body['recovery_keys_base64'];
    const unsealKeys = body['keys_base64'];
    const shares = Array.isArray(recoveryKeys) && recoveryKeys.length > 0 ? recoveryKeys : unsealKeys;
    const rootToken = body['root_token'];
    if (!Array.isArray(shares) || typeof rootToken !== 'string') throw new Error();
    return { shares: shares.map(String), rootToken };
  } catch {
    throw new QuorateError('ceremony-interrupted', `${REPLY_FILE} is not a complete init response`, {
      hint: 'The shares are lost, but no data depends on them yet: wipe the new cluster or namespace, and start over in a new folder.',
    });
  }
}

/** Explains how to start over after the shares are lost. A sealed namespace cannot be deleted in the usual way. */
function formatStartOverHint(namespace = ''): string {
  if (namespace === '') {
    return (
      'The shares are lost, but the cluster holds no data yet. Stop all peers, wipe their storage, start them and ' +
      'run the ceremony again in a new folder.'
    );
  }
  const [parent, child] = [namespace.replace(/\/?[^/]*$/, ''), namespace.replace(/^.*\//, '')];
  return (
    'The shares are lost, but the namespace is empty. With a token that has sudo there, delete it with ' +
    `\`bao namespace delete-sealed${parent === '' ? '' : ` -namespace=${parent}`} ${child}\`. Then resume the ceremony, ` +
    'which creates it again.'
  );
}

function responseLostError({ name, namespace }: Peer, reason = ''): QuorateError {
  const problem = namespace === '' ? `${name} may have been initialised` : `the namespace ${namespace} exists`;
  return new QuorateError(
    'init-reply-lost',
    `${problem}, but the response with the shares was not received${reason === '' ? '' : ` (${reason})`}`,
    { hint: formatStartOverHint(namespace) },
  );
}

/** Polls briefly for the init to show: a namespace reaches a standby late, and the request may still be in flight. */
function waitUntilInitialised(peer: Peer): Promise<boolean | undefined> {
  const fetchInitialised = (): Promise<boolean | undefined> =>
    peer.sealStatus().then(
      (status) => status.initialised,
      () => undefined,
    );
  return pollUntil(fetchInitialised, (initialised) => initialised === true, {
    timeoutMs: INIT_VISIBLE_TIMEOUT_MS,
    intervalMs: POLL_INTERVAL_MS,
  });
}

/**
 * Returns the error for a failed init, based on the peer's state afterwards. A server can return an error and still be
 * initialised: OpenBao 2.7.2 generates its keys before its first write to a broken audit device.
 */
async function diagnoseFailedInit(peer: Peer, error: unknown): Promise<unknown> {
  if (!isQuorateError(error) || (error.code !== 'init-reply-lost' && error.code !== 'server-error')) return error;
  const isResponseLost = error.code === 'init-reply-lost';
  const initialised = await waitUntilInitialised(peer);
  if (isResponseLost && initialised === false) {
    const target = peer.namespace === '' ? peer.name : peer.namespace;
    return new QuorateError('init-reply-lost', `the init of ${target} was interrupted, and it is not initialised`, {
      hint: "Resume the ceremony: it checks the peer's state before retrying.",
    });
  }
  if (isResponseLost) return responseLostError(peer, error.message);
  if (initialised !== true) return error;
  return new QuorateError('init-reply-lost', `${error.message}. The initialisation succeeded despite this error`, {
    hint: `Fix this error first. ${formatStartOverHint(peer.namespace)}`,
  });
}

async function reopenEmpty(path: string): ReturnType<typeof createNewFile> {
  const { open } = await import('node:fs/promises');
  const handle = await open(path, 'r+');
  const { size } = await handle.stat();
  if (size === 0) return handle;
  await handle.close();
  throw new QuorateError('file-exists', `${path} already contains an init response`);
}

function firstPeer(run: CeremonyContext): Peer {
  const [peer] = run.cluster.peers;
  if (peer === undefined) throw new QuorateError('bug', 'the cluster has no peers');
  return peer;
}

function asText(secret: InitResponse['rootToken']): string {
  return secret.exposeText();
}
