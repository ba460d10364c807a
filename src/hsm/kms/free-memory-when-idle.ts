/** The time without a call that counts as idle. A starting server may pause for a few seconds between calls. */
const IDLE_DELAY_MS = 5_000;
/** The heap growth that triggers a collection. A health check allocates less, and is faster than a collection. */
const MIN_HEAP_GROWTH_BYTES = 1 << 20;

/**
 * Collects garbage whenever the thread is idle. Node waits until its heap is full, and a seal is called a few times at
 * the server's start and then only every few minutes, so its threads would mostly hold start-up garbage.
 * @returns a function to call on each activity.
 */
export function collectGarbageWhenIdle(): () => void {
  const v8 = process.getBuiltinModule('node:v8');
  const usedHeapBytes = (): number => v8.getHeapStatistics().used_heap_size;
  let collect: (() => void) | undefined;
  let baselineBytes = 0;
  const timer = setTimeout(() => {
    if (usedHeapBytes() - baselineBytes < MIN_HEAP_GROWTH_BYTES) return;
    collect ??= exposeGarbageCollector();
    collect();
    baselineBytes = usedHeapBytes();
  }, IDLE_DELAY_MS);
  timer.unref();
  return () => {
    timer.refresh();
  };
}

/**
 * Returns V8's garbage collector, which Node exposes only with a flag. The flags are set here because at start-up they
 * would cost more time than everything else (see bin/build-kms.ts). They also compact the heap and drop start-up
 * bytecode.
 */
function exposeGarbageCollector(): () => void {
  const [v8, vm] = [process.getBuiltinModule('node:v8'), process.getBuiltinModule('node:vm')];
  for (const flag of ['--expose-gc', '--compact-on-every-full-gc', '--bytecode-old-age=1']) v8.setFlagsFromString(flag);
  const gc = vm.runInNewContext('gc') as NonNullable<typeof globalThis.gc>;
  return () => {
    gc({ type: 'major', execution: 'sync', flavor: 'last-resort' });
  };
}
