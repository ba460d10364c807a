/** ms without a call; a server that starts may pause for some seconds between two. */
const IDLE_DELAY_MS = 5_000;
/** Bytes that have to have come since the last time: a health check makes less, and to collect takes longer than it does. */
const MIN_HEAP_GROWTH_BYTES = 1 << 20;

/**
 * Node lets garbage lie until its heap is full, and a seal is asked a few times at the server's start, then once in
 * minutes: most of what its threads hold would be the garbage of their start. So each collects when it rests.
 * @returns what is to be called whenever there was something to do.
 */
export function collectGarbageWhenIdle(): () => void {
  const v8 = process.getBuiltinModule('node:v8');
  const held = (): number => v8.getHeapStatistics().used_heap_size;
  let collect: (() => void) | undefined;
  let rest = 0;
  const timer = setTimeout(() => {
    if (held() - rest < MIN_HEAP_GROWTH_BYTES) return;
    collect ??= collector();
    collect();
    rest = held();
  }, IDLE_DELAY_MS);
  timer.unref();
  return () => {
    timer.refresh();
  };
}

/**
 * V8's own collector, which Node shows only when told. It is told now, as at the start it would cost more time than all else
 * (see bin/build-kms.ts). What is left is put close together, and code that ran only at the start is forgotten.
 */
function collector(): () => void {
  const [v8, vm] = [process.getBuiltinModule('node:v8'), process.getBuiltinModule('node:vm')];
  for (const flag of ['--expose-gc', '--compact-on-every-full-gc', '--bytecode-old-age=1']) v8.setFlagsFromString(flag);
  const gc = vm.runInNewContext('gc') as NonNullable<typeof globalThis.gc>;
  return () => {
    gc({ type: 'major', execution: 'sync', flavor: 'last-resort' });
  };
}
