import { beforeAll, expect, it } from 'vitest';
import {
  RekeyOrGenerateRootClient,
  type KeyOperationKind,
} from '../../../src/ceremony-protocol/operations/rekey-and-generate-root-client.ts';
import { cancelRootGeneration } from '../../../src/ceremony/root-generation/attempt.ts';
import { generateOtp } from '../../../src/ceremony/root-generation/otp.ts';
import { RotationOperation } from '../../../src/ceremony-protocol/operations/rotation-api.ts';
import { parseShare, type Share } from '../../../src/ceremony-protocol/shares/share.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { readRootGenerationStatus } from '../../../src/ceremony-protocol/operations/root-generation-status.ts';

const share = (hex: string): Share => parseShare(Secret.fromText(hex));
const NOBODYS = 'e0a1c2b3-0000-0000-0000-000000000000';

/** Whoever is asked: real servers, and those in `test/support/quorum-server.ts`, which must answer as they do. */
interface Asked {
  /** On the peer that leads, as root. */
  readonly session: PeerSession;
  /** Two open it. */
  readonly shares: readonly string[];
  /** Base64 of a public key that the servers can encrypt to. */
  readonly publicKey: string;
}

/** The tests of what a server answers to shares, for a `describe`. */
export function testAnswers(ask: () => Promise<Asked>): void {
  let session: PeerSession;
  let request: Parameters<RotationOperation['start']>[0];
  let shares: readonly [Share, Share, Share];

  beforeAll(async () => {
    const asked = await ask();
    ({ session } = asked);
    request = { shares: 1, threshold: 1, pgpKeys: [asked.publicKey], backup: true };
    const [one, two, three] = asked.shares.map(share);
    if (one === undefined || two === undefined || three === undefined) throw new Error('three shares are needed');
    shares = [one, two, three];
  });

  /** Each answer but the last, which are the same whatever the shares are for. */
  async function answersTo(
    purpose: KeyOperationKind,
    start: () => Promise<string>,
  ): Promise<RekeyOrGenerateRootClient> {
    const [one] = shares;
    const idle = await RekeyOrGenerateRootClient.on(session, purpose, { nonce: NOBODYS });
    expect(await idle.status()).toMatchObject({ state: 'gone' });
    expect(await idle.give(one, NOBODYS)).toEqual({ kind: 'gone' });
    const nonce = await start();
    expect(await idle.status()).toMatchObject({ state: 'gone' });
    const operation = await RekeyOrGenerateRootClient.on(session, purpose, { nonce });
    expect(await operation.give(one, NOBODYS)).toEqual({ kind: 'gone' });
    expect(await operation.give(one, nonce)).toEqual({ kind: 'counted', progress: 1 });
    expect(await operation.give(one, nonce)).toEqual({ kind: 'again' });
    expect(await operation.status()).toEqual({ state: 'collecting', nonce, progress: 1, required: 2 });
    expect(await operation.give(share('ab'.repeat(33)), nonce)).toEqual({ kind: 'wrong set' });
    expect(await operation.status()).toMatchObject({ state: 'collecting', nonce, progress: 0 });
    return operation;
  }

  it('tells each answer to a rotation apart, and to its verification', async () => {
    const rotation = await RotationOperation.on(session, 'rotate-root-key');
    expect(await rotation.status()).toMatchObject({ started: false, nonce: '', required: 2 });
    expect(await rotation.verification()).toBeUndefined();
    expect(await rotation.backup()).toBeUndefined();
    let nonce = '';
    const operation = await answersTo('rotate-root-key', async () => {
      ({ nonce } = await rotation.start(request));
      await expect(rotation.start(request)).rejects.toMatchObject({ code: 'ceremony-locked' });
      return nonce;
    });

    const [one, two, three] = shares;
    await operation.give(two, nonce);
    const complete = await operation.give(three, nonce);
    const issued = complete.kind === 'complete' ? complete.made.issued : undefined;
    if (issued === undefined) throw new Error(`the quorum gave ${complete.kind}`);
    expect(issued.shares).toHaveLength(1);
    expect(issued.fingerprints).toHaveLength(1);
    expect(await operation.give(one, nonce)).toEqual({ kind: 'ended' });
    expect(await operation.status()).toMatchObject({ state: 'complete', nonce });

    const verification = await RekeyOrGenerateRootClient.on(session, 'rotate-root-key', { verifies: true });
    const waiting = { state: 'collecting', nonce: issued.verificationNonce, progress: 0, required: 1 };
    expect(await verification.status()).toEqual(waiting);
    const void32 = parseShare(Secret.fromText('cd'.repeat(32)), { single: true });
    expect(await verification.give(void32, nonce)).toEqual({ kind: 'gone' });
    expect(await verification.give(void32, issued.verificationNonce)).toEqual({ kind: 'wrong set' });
    const before = (await verification.status()).nonce;
    await verification.cancel(before);
    const restarted = await verification.status();
    expect(restarted).toMatchObject({ state: 'collecting', progress: 0 });
    expect(restarted.nonce).not.toBe(before);

    const backup = await rotation.backup();
    expect(backup?.nonce).toBe(nonce);
    expect([...(backup?.shares.keys() ?? [])]).toEqual(issued.fingerprints);
    expect(backup?.shares.get(issued.fingerprints[0] ?? '')).toEqual(issued.shares);
    await rotation.deleteBackup();
    expect(await rotation.backup()).toBeUndefined();
    expect(await rotation.cancel(NOBODYS)).toBeUndefined();
    expect(await rotation.status()).toMatchObject({ started: true, nonce });
    expect(await rotation.cancel(nonce)).toMatchObject({ nonce, required: 2 });
    expect(await rotation.status()).toMatchObject({ started: false });
    expect(await verification.status()).toMatchObject({ state: 'gone' });
    expect(await verification.give(void32, restarted.nonce)).toEqual({ kind: 'gone' });
  });

  it('tells those to the generation of a root token apart', async () => {
    const { otpLength } = await readRootGenerationStatus(session);
    const path = `${await session.peer.endpoint('generate-root')}/attempt`;
    const start = async (): Promise<string> => {
      await session.request('PUT', path, { otp: generateOtp(otpLength) });
      return (await readRootGenerationStatus(session)).nonce;
    };
    const operation = await answersTo('generate-root', start);
    const { nonce } = await operation.status();
    const [one, two] = shares;
    await operation.give(one, nonce);
    expect(await operation.give(two, nonce)).toMatchObject({
      kind: 'complete',
      made: { encoded: expect.stringMatching(/./) as string },
    });
    expect(await operation.status()).toMatchObject({ state: 'gone' });
    const next = await start();
    expect(await cancelRootGeneration(session, nonce)).toBe(false);
    expect(await cancelRootGeneration(session, next)).toBe(true);
    expect(await readRootGenerationStatus(session)).toMatchObject({ started: false });
  });
}
