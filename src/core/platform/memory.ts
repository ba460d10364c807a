import { readFileSync, statfsSync, writeFileSync } from 'node:fs';
import { hasProcfs, IS_MACOS, runSystemTool } from './system.ts';

/* Keeping memory off the disk: in-memory folders, swap and core dumps. */

/** Linux's world-writable in-memory folder. macOS has none. */
export const SHARED_MEMORY_FOLDER = '/dev/shm';

/** `f_type` of a tmpfs (statfs(2), linux/magic.h). */
const TMPFS = 0x01021994;

/** Reports whether the folder is on a tmpfs. Returns undefined if it does not exist. */
export function isTmpfs(folder: string): boolean | undefined {
  try {
    const { type } = statfsSync(folder);
    // macOS numbers its file system types as they are loaded.
    return IS_MACOS ? /^tmpfs /m.test(runSystemTool('df', ['-P', '--', folder]) ?? '') : type === TMPFS;
  } catch {
    return undefined;
  }
}

/** Returns the disks and files to which memory may be swapped, or undefined if that cannot be determined. */
export function listSwapDevices(): readonly string[] | undefined {
  if (IS_MACOS) return parseSwapUsage(runSystemTool('sysctl', ['-n', 'vm.swapusage']) ?? '');
  try {
    return parseProcSwaps(readFileSync('/proc/swaps', 'utf8'));
  } catch {
    // A kernel that was built without swap has no such file.
    return hasProcfs() ? [] : undefined;
  }
}

/** Parses /proc/swaps (proc_swaps(5)), ignoring zram devices, which are in memory. */
export function parseProcSwaps(text: string): string[] {
  return text
    .split('\n')
    .slice(1)
    .flatMap((line) => {
      const [device = ''] = line.split(/\s/);
      return device === '' || device.startsWith('/dev/zram') ? [] : [device.replaceAll('\\040', ' ')];
    });
}

/** Parses macOS's `vm.swapusage`. macOS encrypts its swap with a key that is lost at shutdown. */
export function parseSwapUsage(text: string): string[] | undefined {
  return text.includes('(encrypted)') ? [] : undefined;
}

/** Keeps memory out of core dumps. Linux ignores the launcher's `ulimit -c 0` if it pipes dumps to a program. */
export function excludeMemoryFromCoreDumps(): void {
  try {
    writeFileSync('/proc/self/coredump_filter', '0x0');
  } catch {
    // macOS needs only the limit. On Linux without /proc, ceremonies warn that memory may reach the disk.
  }
}
