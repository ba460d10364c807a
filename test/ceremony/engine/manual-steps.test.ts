import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { CeremonyStep } from '../../../src/ceremony/engine/ceremony-kind.ts';
import { type CeremonyEnvironment, resumeCeremony, startCeremony } from '../../../src/ceremony/engine/engine.ts';
import { loadCeremonyScript } from '../../../src/ceremony/engine/load-ceremony-script.ts';
import type { ManualStep } from '../../../src/ceremony/people/participant-prompts.ts';
import { readValidRecord } from '../../../src/record/read.ts';
import { DEFAULT_CEREMONY_POLICY } from '../../../src/cli/connect-cluster.ts';
import { PromptCancelledError } from '../../../src/core/errors.ts';
import { temporary } from '../../record/samples.ts';

const QUESTION = 'Does anybody object?';

/**
 * Creates a ceremony of three steps, of which the first two always report that they are done. The participants are
 * asked for objections before each step in `askBefore`. A session takes its answers in order, and is cancelled at the
 * first prompt without an answer.
 */
async function createCeremony(askBefore: readonly string[] = ['second']) {
  const records = join(temporary(), 'records');
  const base = await loadCeremonyScript('ceremony: drill\ntitle: A drill\ncluster: prod\n', 'script.yaml');
  const ran: string[] = [];
  const steps = ['first', 'second', 'last'].map((id): CeremonyStep => ({
    id,
    title: id,
    who: 'administrator',
    done: () => id !== 'last',
    run: () => {
      ran.push(id);
      return Promise.resolve();
    },
  }));
  const loaded = {
    ...base,
    script: { ...base.script, people: askBefore.map((before) => ({ before, say: QUESTION, record: ['objections'] })) },
    kind: { ...base.kind, preflight: () => Promise.resolve([]), steps: () => steps },
  };
  let folder: string | undefined;
  const session = async (...answers: string[]): Promise<void> => {
    const next = (): string => {
      const answer = answers.shift();
      if (answer === undefined) throw new PromptCancelledError();
      return answer;
    };
    const environment = {
      cluster: { name: 'prod', peers: [] },
      policy: DEFAULT_CEREMONY_POLICY,
      signal: new AbortController().signal,
      quorate: { version: '0.0.0', build: 'source' },
      accepted: new Map(),
      tools: { now: () => new Date() },
      people: {
        say: () => undefined,
        act: ({ fields }: ManualStep) => Promise.resolve(Object.fromEntries(fields.map((field) => [field, next()]))),
        acceptException: (_: string, word: string) => Promise.resolve(next() === word),
      },
    } as unknown as CeremonyEnvironment;
    const onFolder = (created: string): void => {
      folder = created;
    };
    await (folder === undefined
      ? startCeremony(loaded, environment, { records, scriptFile: 'script.yaml', rehearsal: false, onFolder })
      : resumeCeremony(loaded, environment, folder));
    expect(answers).toEqual([]);
  };
  return { session, ran, readLines: async () => (await readValidRecord(join(folder ?? '', 'record.jsonl'))).lines };
}

describe('an answer to a prompt for objections', () => {
  it.each(['I object', 'Я против', '反对', 'أعترض', '👎'])('stops the ceremony: %s', async (answer) => {
    const { session, ran } = await createCeremony();
    await expect(session(answer, '')).rejects.toThrow("stopped by a participant's objection");
    expect(ran).toEqual(['first']);
  });

  it.each(['', '-', '—', '/', '...', 'None.', 'no objections', 'n/a'])('is not an objection: "%s"', async (answer) => {
    const { session, ran } = await createCeremony();
    await session(answer);
    expect(ran).toEqual(['first', 'second', 'last']);
  });
});

describe('a resumed ceremony whose step is already done', () => {
  it.each([
    ['stopped the ceremony', ['the room is open', '']],
    ['was interrupted before the decision', ['the room is open']],
  ])('asks again after an objection that %s', async (_, answers) => {
    const { session, ran } = await createCeremony();
    await expect(session(...answers)).rejects.toMatchObject({ code: 'cancelled' });
    await expect(session('the room is open', '')).rejects.toThrow("stopped by a participant's objection");
    expect(ran).toEqual(['first']);
    await session('the room is open', 'overrule', 'it is locked now', 'Erin');
    expect(ran).toEqual(['first', 'last']);
  });

  it.each([
    ['withdrawn', ['none']],
    ['overruled', ['the room is open', 'overrule', 'it is locked now', 'Erin']],
  ])('does not ask again after the objection was %s', async (_, answers) => {
    const { session, ran } = await createCeremony(['second', 'last']);
    await expect(session('the room is open', '')).rejects.toMatchObject({ code: 'cancelled' });
    await expect(session(...answers)).rejects.toThrow(PromptCancelledError);
    await session('none');
    expect(ran).toEqual(['first', 'last']);
  });

  it('does not claim that the servers were asked', async () => {
    const { session, readLines } = await createCeremony();
    await expect(session()).rejects.toThrow(PromptCancelledError);
    await session('none');
    expect((await readLines()).find(({ event }) => event === 'step.skipped')).toMatchObject({
      reason: 'this step is already done',
    });
  });

  it('does not count the answer to the same question before another step', async () => {
    const { session, ran } = await createCeremony(['first', 'second']);
    await expect(session('none')).rejects.toThrow(PromptCancelledError);
    await expect(session('the room is open', '')).rejects.toThrow("stopped by a participant's objection");
    expect(ran).toEqual(['first']);
  });
});
