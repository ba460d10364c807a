import type { CommandContext } from '../command-context.ts';
import { listSwapDevices } from '../../core/platform/memory.ts';

/** Warns if a share may be swapped to a disk, because Node cannot lock memory. */
export function warnIfSwapEnabled({ output }: Pick<CommandContext, 'output'>): Promise<void> {
  const devices = listSwapDevices();
  if (devices === undefined)
    output.warn('cannot check swap and core dumps on this system: a share may be written to disk');
  else if (devices.length > 0) {
    output.warn(
      `this machine swaps to ${devices.join(', ')}: a share may be written to disk (disable swap with swapoff -a)`,
    );
  }
  return Promise.resolve();
}
