import { BaseSequencer, type TestSpecification } from 'vitest/node';

/** The files that take longest, in this order, by the start of their paths in test/. */
export const LONG_FILES = [
  'wallet/model/ten-thousand',
  'ceremony/informational-fields',
  'edge/mutations',
  'wallet/disasters/',
  'rehearsal/commands/kinds',
  'vault/kubernetes/pods',
  'packaging/platforms',
  'faults/',
  'packaging/git',
  'ceremony/commands/restart',
  'ceremony/kinds/migrate-seal',
  'ceremony/kinds/recover',
  'ceremony/commands/snapshot/',
  'action/untrusted-input',
  'packaging/package',
  'credentials/lifecycle',
  'ceremony/rotation/rotation',
  'ceremony/kinds/init/',
  'ceremony/kinds/root-token.',
  'ceremony/kinds/rotate-root-key',
  'hsm/commands/',
  'custodian/commands/join',
  'ceremony/kinds/three-peers',
  'rehearsal/commands/rehearse',
  'database/commands/exec.',
  'separation/commands/separation',
  'wallet/commands/shares/',
  'ceremony/commands/restore-share',
  'canary',
  'hsm/kms/grpc-server',
  'hsm/kms/go-client',
  'credentials/providers',
  'action/action.',
  'watch/commands/servers',
];

/** Starts the longest files first, so that no worker is left alone with one at the end. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ moduleId }: TestSpecification): number => {
      const found = LONG_FILES.findIndex((start) => moduleId.includes(`/test/${start}`));
      return found === -1 ? LONG_FILES.length : found;
    };
    return (await super.sort(files)).toSorted((a, b) => place(a) - place(b));
  }
}
