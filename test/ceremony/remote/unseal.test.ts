import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { CeremonyContext } from '../../../src/ceremony/engine/ceremony-kind.ts';
import type { RemoteCustodians } from '../../../src/ceremony/remote/remote-custodians-interface.ts';
import { createCeremonySessionSigningKey } from '../../../src/ceremony-protocol/messages/session-signing-key.ts';
import type { CeremonyInvitation } from '../../../src/ceremony-protocol/messages/invitation.ts';
import {
  serialiseCustodianReceiptBody,
  renderCustodianReceipt,
} from '../../../src/ceremony-protocol/messages/custodian-receipt.ts';
import { unsealRemotely, createUnsealProgressPoller } from '../../../src/ceremony/remote/unseal.ts';
import type { PeerStatus } from '../../../src/ceremony-protocol/cluster/peer-status.ts';
import { RAFT_JOIN_TIMEOUT_MS } from '../../../src/ceremony/unseal/wait-for-peers.ts';
import { connectPeer } from '../../../src/vault/cluster/connect-peer.ts';
import type { Peer, SealStatus } from '../../../src/vault/cluster/peer.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { rosterOf } from '../../support/desk.ts';
import { fakeRun } from '../quorum/fakes.ts';
import { aReceipt, anInvitation, KEY } from './samples.ts';

const SIGNATURE = new TextEncoder().encode('-----BEGIN SSH SIGNATURE-----\nAAAA\n-----END SSH SIGNATURE-----\n');
const PATIENCE = 60_000;
const invitation = anInvitation({ task: { give: 'unseal', nonce: 'abcdefgh', peers: ['one'] } });
const peer = connectPeer({ name: 'one', address: 'https://127.0.0.1:1' });

function sealed(progress: number): PeerStatus {
  const seal = { initialised: true, sealed: true, shares: 3, threshold: 2, progress } as PeerStatus['seal'] & object;
  return { peer, state: 'sealed', seal };
}

describe('an unseal with remote custodians', () => {
  beforeEach(() => vi.useFakeTimers());
  afterEach(() => vi.useRealTimers());

  it('wants another invitation when a peer has forgotten a share that there is a receipt for', async () => {
    let survey = sealed(1);
    const look = createUnsealProgressPoller(() => Promise.resolve([survey]), ['one'], PATIENCE);
    const [alice, bo] = [aReceipt(invitation), aReceipt(invitation, { custodian: 'Bo Example' })];
    expect(await look([alice])).toMatchObject({ counted: 1, needed: 2, over: false });
    // The peer is restarted, and long after that the second share is its first.
    survey = sealed(0);
    vi.advanceTimersByTime(10 * PATIENCE);
    expect(await look([alice])).toMatchObject({ over: false });
    survey = sealed(1);
    expect(await look([alice, bo])).toMatchObject({ over: false });
    vi.advanceTimersByTime(PATIENCE + 1);
    expect(await look([alice, bo])).toMatchObject({ over: true });
  });

  it('diagnoses a peer whose join has stalled, and does not ask for its shares again', async () => {
    const folder = await temporaryFolder();
    await writeFile(join(folder, 'script.yaml'), 'ceremony: unseal\n');
    const seal = { initialised: true, sealed: true, shares: 1, threshold: 1, progress: 0 } as SealStatus;
    const answer = (): Promise<SealStatus> => Promise.resolve(seal);
    const joining = { ...peer, sealStatus: answer, health: answer } as unknown as Peer;
    const listed = rosterOf([`${'ab'.repeat(32)}01`], { cluster: 'prod', threshold: 1 });
    const roster = { ...listed, shares: listed.shares.map((one) => ({ ...one, ssh: KEY })) };
    const fingerprint = `sha256:${roster.shares[0]?.fingerprint.sha256 ?? ''}`;
    const invitations: CeremonyInvitation[] = [];
    const receipts: string[] = [];
    const remote: RemoteCustodians = {
      key: createCeremonySessionSigningKey(),
      report: () => Promise.resolve(),
      invite(sent) {
        if (invitations.push(sent) > 1) throw new Error('the custodians were invited again');
        const said = [{ peer: 'one', request: 'POST sys/unseal', answer: 'opening' as const }];
        const bytes = serialiseCustodianReceiptBody(aReceipt(sent, { x: '01', fingerprint, said }));
        receipts.push(renderCustodianReceipt({ bytes, signature: SIGNATURE }));
        return Promise.resolve();
      },
      next() {
        vi.advanceTimersByTime(RAFT_JOIN_TIMEOUT_MS / 2);
        return Promise.resolve(receipts.shift());
      },
      signer: () => Promise.resolve(KEY),
    };
    const tools = { now: () => new Date() } as CeremonyContext['tools'];
    const { run } = fakeRun([], { folder, remote, roster, tools, cluster: { name: 'prod', peers: [joining] } });
    await run.record({
      event: 'ceremony.opened',
      id: invitation.ceremony,
      kind: 'unseal',
      title: 'A test',
      cluster: 'prod',
      script: fingerprint,
      quorate: { version: '0.0.0', build: 'source' },
    });
    await run.record({ event: 'step.started', step: '1', id: 'collect', title: 'A test', who: 'custodians' });
    const left = await unsealRemotely(run, remote, [{ peer: joining, seal }], { set: { name: 'the shares', roster } });
    expect(left).toEqual([
      { peer: 'one', cause: 'join-stalled', why: expect.stringContaining('cluster port') as string },
    ]);
  });
});
