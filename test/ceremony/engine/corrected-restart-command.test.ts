import { expect, it } from 'vitest';
import {
  applyCorrectedRestartCommand,
  buildRestartCommandEvents,
  parseCorrectedRestartCommand,
} from '../../../src/ceremony/engine/corrected-restart-command.ts';
import { loadCeremonyKind } from '../../../src/ceremony/engine/ceremony-kind-registry.ts';
import type { RecordLine } from '../../../src/record/events.ts';

const script = { 'restart-command': './first' } as Parameters<typeof applyCorrectedRestartCommand>[0];

it('uses the latest correction, and records each change once', () => {
  const lines: RecordLine[] = [];
  for (const command of ['./first', './second', undefined, './second', './third'])
    lines.push(...(buildRestartCommandEvents(script, lines, command) as RecordLine[]));
  expect(lines.flatMap((line) => (line.event === 'exception' ? [line.expected] : []))).toEqual([
    'the restart command: ./first',
    'the restart command: ./second',
  ]);
  expect(applyCorrectedRestartCommand(script, lines)['restart-command']).toBe('./third');
});

it.each(['restart', 'restore-snapshot'])('takes a command for a %s ceremony', async (name) => {
  expect((await loadCeremonyKind(name)).schema).toHaveProperty(['entries', 'restart-command']);
  expect(parseCorrectedRestartCommand(name, ' ./restart ')).toBe('./restart');
});

it.each([
  ['drill', './restart'],
  ['restart', ''],
  ['restart', 'one\ntwo'],
  ['restart', `./restart ${'ab12'.repeat(16)}01`],
])('refuses for a %s ceremony: %j', (kind, text) => {
  expect(() => parseCorrectedRestartCommand(kind, text)).toThrow(expect.objectContaining({ code: 'usage' }) as Error);
});
