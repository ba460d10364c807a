import { type RunnerTestCase, TestRunner } from 'vitest';
import { describeMissing, type Need, noteMissing } from '../needs.ts';
import { SERVER } from './server.ts';

/** Skips the current test if a program is missing. The summary names the program, and fails in CI. */
export function skipWithout(need: Need): void {
  const missing = describeMissing([need]);
  if (missing.length === 0) return;
  const test = TestRunner.getCurrentTest<RunnerTestCase>();
  noteMissing(test.file.name, SERVER, missing);
  test.context.skip(missing.join(', '));
}
