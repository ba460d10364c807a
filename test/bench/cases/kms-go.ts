import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import { KmsPluginClient } from '../../../src/hsm/kms/plugin-client.ts';
import { goProgram, NO_GO } from '../../support/go.ts';
import type { Benchmark, Sample } from '../case.ts';
import { median } from '../compare.ts';
import { SEAL, softSeal } from '../soft-seal.ts';

const PAIRS = 1_000;
/** ms after which a plugin has let go of its garbage. */
const REST = 8_000;
/** ms of CPU time that one tick of /proc stands for. */
const TICK = 10;
const PLAINTEXT = new TextEncoder().encode('a root key has thirty-two bytes.');

/**
 * quorate-kms beside the least that a plugin in Go does (test/hsm/kms/go/plugin), both with SoftHSM. The client is the same, in
 * Node, and its own time is part of what it sees; CPU time and memory are those of the plugin's process alone.
 */
export const benchmark: Benchmark = {
  name: 'kms-go',
  ...omitUndefined({ absent: NO_GO }),
  measures: [
    { measure: 'start to connection', unit: 'ms' },
    { measure: 'start to first encryption', unit: 'ms' },
    { measure: 'CPU until then', unit: 'ms' },
    { measure: 'operation', unit: 'ms' },
    { measure: 'CPU of an operation', unit: 'ms' },
    { measure: 'memory at rest', unit: 'MB' },
  ],
  runs: 5,
  async prepare() {
    const { folder, env, plugin, close } = await softSeal('a');
    const side = (command: string) => (): Promise<Sample> => measured(command, env);
    return {
      ours: side(plugin.path),
      reference: side(await goProgram('plugin', folder)),
      close,
    };
  },
};

async function measured(command: string, env: NodeJS.ProcessEnv): Promise<Sample> {
  const launched = performance.now();
  const plugin = await KmsPluginClient.launch({ command, env });
  const connected = performance.now();
  await plugin.setConfig(SEAL);
  await plugin.encrypt(PLAINTEXT);
  const ready = performance.now();
  const before = await cpuTime(plugin);
  const times: number[] = [];
  for (let round = 0; round < PAIRS; round += 1) {
    const asked = performance.now();
    await plugin.decrypt(await plugin.encrypt(PLAINTEXT));
    times.push((performance.now() - asked) / 2);
  }
  const used = (await cpuTime(plugin)) - before;
  await sleep(REST);
  const status = await readFile(`/proc/${String(plugin.pid)}/status`, 'utf8');
  await plugin.stop();
  return {
    'start to connection': connected - launched,
    'start to first encryption': ready - launched,
    'CPU until then': before,
    'operation': median(times),
    'CPU of an operation': used / (2 * PAIRS),
    'memory at rest': (Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) * 1024) / 1e6,
  };
}

/** ms, of user and system together. */
async function cpuTime({ pid }: KmsPluginClient): Promise<number> {
  const fields = (await readFile(`/proc/${String(pid)}/stat`, 'utf8')).replace(/^.*\) /, '').split(' ');
  return (Number(fields[11]) + Number(fields[12])) * TICK;
}
