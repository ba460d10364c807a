import { describe, expect, it } from 'vitest';
import { collectShares } from '../../../src/ceremony/quorum/collect-shares.ts';
import type {
  ShareCollectionResult,
  ShareCollectionOptions,
} from '../../../src/ceremony/quorum/share-collection-options.ts';
import { codeOf } from '../../support/errors.ts';
import { FakeOperation, fakeRun, type FakeRun, type Giver } from './fakes.ts';

const SET = { name: 'the shares' };
const task: ShareCollectionOptions['task'] = (nonce) => ({ give: 'nothing', nonce });

interface Outcome extends FakeRun {
  readonly collected: Promise<ShareCollectionResult>;
}

function collect(
  operation: FakeOperation,
  givers: readonly Giver[],
  options: Partial<ShareCollectionOptions> = {},
): Outcome {
  const fake = fakeRun(givers);
  return { ...fake, collected: collectShares(fake.run, operation, SET, { task, ...options }) };
}

const accepted = ({ events }: FakeRun): readonly string[] =>
  events.flatMap((one) => (one.event === 'share.accepted' ? [one.x] : []));

describe('shares of people in the room', () => {
  it('complete an operation, and are wiped', async () => {
    const operation = new FakeOperation();
    const outcome = collect(operation, ['01', '02', '03']);
    expect(await outcome.collected).toEqual({ kind: 'complete', made: { encoded: 'made' }, givers: ['x 01', 'x 02'] });
    expect(operation.sent).toEqual(['01 a-nonce-1', '02 a-nonce-1']);
    expect(accepted(outcome)).toEqual(['01', '02']);
    expect(operation.shares.map(({ bytes }) => bytes.wiped)).toEqual([true, true]);
  });

  it('are asked of nobody where all were given before', async () => {
    const operation = new FakeOperation();
    operation.state = 'complete';
    expect(await collect(operation, []).collected).toMatchObject({ kind: 'complete', made: {} });
  });

  it('are not sent when they were given before', async () => {
    const outcome = collect(new FakeOperation(), ['01', '01', '02']);
    expect(await outcome.collected).toMatchObject({ kind: 'complete' });
    expect(outcome.refused).toEqual(['share-duplicate']);
  });

  it('are not sent again when only the reply was lost', async () => {
    const operation = new FakeOperation({ faults: ['reply lost', 'reply lost'] });
    const outcome = collect(operation, ['01', '02']);
    // What came of the last one was in its reply.
    expect(await outcome.collected).toEqual({ kind: 'complete', made: {}, givers: ['x 01', 'x 02'] });
    expect(operation.sent).toHaveLength(2);
    expect(accepted(outcome)).toEqual(['01', '02']);
  });

  it('are sent once more when the progress proves that they did not arrive, and then asked for', async () => {
    const operation = new FakeOperation({ faults: ['request lost', undefined, 'request lost', 'request lost'] });
    const outcome = collect(operation, ['01', '02', '02']);
    expect(await outcome.collected).toMatchObject({ kind: 'complete' });
    expect(operation.sent.map((one) => one.slice(0, 2))).toEqual(['01', '01', '02', '02', '02']);
    expect(outcome.refused).toEqual(['server-timeout']);
  });

  it('are not sent again where one is all, and the progress proves nothing', async () => {
    const operation = new FakeOperation({ required: 1, faults: ['request lost'] });
    // The only share has no x.
    const outcome = collect(operation, ['', null]);
    expect(await codeOf(outcome.collected)).toBe('ceremony-interrupted');
    expect(operation.sent).toEqual(['00 a-nonce-1']);
    expect(outcome.refused).toEqual(['server-timeout']);
  });

  it('are all given again when the set is wrong, or show just that', async () => {
    const outcome = collect(new FakeOperation(), ['01', '81', '01', '02']);
    expect(await outcome.collected).toMatchObject({ kind: 'complete' });
    expect(outcome.refused).toEqual(['shares-wrong']);
    const drill = collect(new FakeOperation({ faults: [undefined, 'reply lost'] }), ['01', '81'], {
      refusalIsAnswer: true,
    });
    expect(await drill.collected).toEqual({ kind: 'wrong set' });
    expect(drill.events.at(-1)).toMatchObject({ event: 'share.refused', reason: 'shares-wrong', peer: 'vault-1' });
  });

  it('are not sent where the operation is another one, was cancelled, or the leader has changed', async () => {
    const changes: readonly ((operation: FakeOperation) => void)[] = [
      (operation) => (operation.state = 'gone'),
      (operation) => (operation.leads = false),
    ];
    for (const change of changes) {
      const operation = new FakeOperation();
      const outcome = collect(operation, [
        '01',
        () => {
          change(operation);
          return '02';
        },
      ]);
      expect(await codeOf(outcome.collected)).toBe('leader-changed');
      expect(operation.sent).toEqual(['01 a-nonce-1']);
    }
    const lost = new FakeOperation({ faults: [{ kind: 'gone' }] });
    expect(await codeOf(collect(lost, ['01']).collected)).toBe('leader-changed');
  });

  it('are asked for again where somebody else has given one meanwhile', async () => {
    const operation = new FakeOperation({ required: 3 });
    const others = (): string => {
      operation.take('05');
      return '02';
    };
    const outcome = collect(operation, ['01', others, '02']);
    expect(await outcome.collected).toMatchObject({ kind: 'complete' });
    expect(operation.sent).toEqual(['01 a-nonce-1', '02 a-nonce-1']);
    expect(outcome.said.join()).toContain('this share was not sent');
  });

  it('stop when people leave', async () => {
    expect(await codeOf(collect(new FakeOperation(), ['01', null]).collected)).toBe('ceremony-interrupted');
  });
});

describe('shares that a server does not know again', () => {
  it('are never sent twice', async () => {
    const operation = new FakeOperation({ required: 3, knowsShares: false, faults: ['reply lost', 'request lost'] });
    const outcome = collect(operation, ['01', '01', '02', '02', '03']);
    expect(await outcome.collected).toMatchObject({ kind: 'complete' });
    expect(operation.sent.map((one) => one.slice(0, 2))).toEqual(['01', '02', '02', '03']);
    expect(outcome.refused).toEqual(['share-duplicate', 'server-timeout']);
  });

  it('are given from the first again where nobody can tell which ones count', async () => {
    const operation = new FakeOperation({ knowsShares: false });
    operation.take('05');
    expect(await collect(operation, ['01', '02']).collected).toMatchObject({ kind: 'complete' });
    expect(operation.sent).toEqual(['01 a-nonce-2', '02 a-nonce-2']);
  });
});

describe('a last share that takes effect', () => {
  const calls: string[] = [];
  const call = (name: string) => (): Promise<void> => {
    calls.push(name);
    return Promise.resolve();
  };
  const last = { decides: true, prepare: call('prepare'), sending: call('sending') };

  it('is announced, and given once, whatever becomes of its reply', async () => {
    for (const fault of ['reply lost', 'request lost', { kind: 'gone' }] as const) {
      calls.length = 0;
      const operation = new FakeOperation({ vanishes: true, faults: [undefined, fault] });
      const outcome = collect(operation, ['01', '02', '03'], { last });
      expect(await outcome.collected).toMatchObject({ kind: 'open' });
      expect(calls).toEqual(['prepare', 'sending']);
      expect(operation.sent).toHaveLength(2);
      expect(outcome.events.at(-1)).toMatchObject({ event: 'request', request: operation.request });
    }
  });

  it('leaves all as it was after a refusal, where that is known', async () => {
    calls.length = 0;
    const outcome = collect(new FakeOperation({ vanishes: true }), ['01', '81', '01', '02'], {
      last: { ...last, refused: call('refused') },
    });
    expect(await outcome.collected).toMatchObject({ kind: 'complete', made: { encoded: 'made' } });
    expect(calls).toEqual(['prepare', 'sending', 'refused', 'prepare', 'sending']);
  });

  it('is not given when something else happened while all was looked at', async () => {
    const operation = new FakeOperation({ vanishes: true });
    const prepare = (): Promise<void> => {
      operation.state = 'gone';
      return Promise.resolve();
    };
    calls.length = 0;
    const outcome = collect(operation, ['01', '02'], { last: { ...last, prepare } });
    expect(await codeOf(outcome.collected)).toBe('leader-changed');
    expect(calls).toEqual([]);
    expect(operation.sent).toHaveLength(1);
  });
});
