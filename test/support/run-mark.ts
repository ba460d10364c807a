import { omitUndefined } from '../../src/core/omit-undefined.ts';

const { QUORATE_TEST_RUN: run } = process.env;

/** The mark by which the run of all tests ends what it has left behind; nothing where tests are run by hand. */
export const RUN_MARK: Readonly<Record<string, string>> = omitUndefined({ QUORATE_TEST_RUN: run });
