import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type RunnerTestCase, TestRunner } from 'vitest';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { noteMissing } from '../needs.ts';
import { atEnd } from './at-end.ts';
import { SERVER } from './server.ts';

/** A disk of its own for a peer's audit file, which can be filled to the last byte. */
interface AuditDisk {
  fill(): void;
  free(): void;
  /** Puts the audit file back where it was: a small disk would fill up by itself. */
  leave(): void;
}

const mounted: string[] = [];

/** A folder that is a file system of its own, so large (`8m`, `16k`), until it grows. Skips the test where it cannot mount. */
export function smallDisk(folder: string, size: string): { grow(to: string): void } {
  mkdirSync(folder);
  const { status, stderr } = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${size},mode=700`, 'tmpfs', folder]);
  if (status !== 0) {
    const test = TestRunner.getCurrentTest<RunnerTestCase>();
    noteMissing(test.file.name, SERVER, ['the permission to mount a tmpfs: run the tests as root']);
    test.context.skip(String(stderr));
  }
  mounted.push(folder);
  return {
    grow(to) {
      execFileSync('mount', ['-o', `remount,size=${to}`, folder]);
    },
  };
}

atEnd(() => {
  for (const folder of mounted.splice(0)) execFileSync('umount', ['--lazy', folder]);
});

/** Moves a peer's audit file to a small file system, as an administrator rotates a log. */
export function auditDisk(cluster: ThrowawayCluster, index: number): AuditDisk {
  const peer = cluster.peers[index];
  const reopen = (): void => {
    if (peer?.pid !== undefined) process.kill(peer.pid, 'SIGHUP'); // the server opens its audit file again
  };
  if (peer?.pid === undefined) throw new Error('that peer does not run');
  const folder = join(dirname(peer.auditFile), 'audit-disk');
  const filler = join(folder, 'filler');
  smallDisk(folder, '8m');
  renameSync(peer.auditFile, `${peer.auditFile}.1`);
  symlinkSync(join(folder, 'audit.log'), peer.auditFile);
  reopen();
  return {
    fill() {
      for (let size = 1 << 20; size > 0; size >>= 1) {
        try {
          for (;;) writeFileSync(filler, new Uint8Array(size), { flag: 'a' });
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
        }
      }
    },
    free() {
      rmSync(filler, { force: true });
    },
    leave() {
      rmSync(peer.auditFile);
      reopen();
    },
  };
}
