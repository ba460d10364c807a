import { expect, it } from 'vitest';
import { parse, readTracked, trackedFiles } from './source-tree.ts';

const PLATFORM_DETAIL = /\/proc\b|\/dev\/shm|process\.(?:platform|arch)\b|\b(?:platform|arch)\b[^;]*'node:os'/;

const LINUX_BY_PURPOSE = [
  // Kubernetes manifests.
  'src/deploy/kubernetes.ts',
  // Instructions that are stored with a backup.
  'src/wallet/backup/restore-instructions.ts',
  // Only Linux can read a deleted file that another process has open.
  'src/watch/deleted-logs.ts',
];

function readWithoutComments(path: string): string {
  return parse(path).comments.reduceRight(
    (text, { start, end }) => text.slice(0, start) + text.slice(end),
    readTracked(path),
  );
}

it('only src/core/platform knows what differs by platform', () => {
  const others = trackedFiles().filter((path) => /^src\/(?!core\/platform\/).*\.ts$/.test(path));
  const found = others.filter(
    (path) => PLATFORM_DETAIL.test(readTracked(path)) && PLATFORM_DETAIL.test(readWithoutComments(path)),
  );
  expect(found.toSorted()).toEqual(LINUX_BY_PURPOSE.toSorted());
});
