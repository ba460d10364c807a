import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** The files whose tests take longest, as short as their text may be, in this order. */
const LONG = [
  /ten-thousand/,
  /informational-fields/,
  /test\/faults\//,
  /wallet\/disasters/,
  /edge\/mutations/,
  /rehearsal\/commands\/kinds/,
  /migrate-seal/,
  /rotation\/(?:rotation|faults)\./,
  /init\/(?:init|failures)\./,
  /kinds\/rotate-root-key/,
  /packaging\/git/,
  /kinds\/root-token\./,
  /commands\/rehearse/,
  /rehearsal\/rehearse-auto-unseal/,
  /hsm\/kms\/(?:grpc-server|plugin|replaced)/,
  /database\/commands\/exec/,
  /three-peers/,
  /shares\/(?:interrupted-refresh|confirm|put|backup)/,
  /commands\/restore-share/,
  /ceremony\/remote-/,
  /kinds\/recover/,
  /watch\/commands\/servers/,
  /test\/drivers/,
];

/** What takes longest begins first, so that no worker is left alone with it at the end. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId }: TestSpecification): number => {
      const found = LONG.findIndex((name) => name.test(moduleId));
      return found === -1 ? LONG.length : found;
    };
    return (await super.sort(files)).toSorted((a, b) => place(a) - place(b));
  }
}
