import { runStep } from './github.ts';
import { revokeIssuedLease } from './lease.ts';
import { loadCleanup } from './state.ts';
import { stopQuorate } from './stop.ts';

/* The post step. It reads no inputs: the runner evaluates their expressions again, and the values may have changed. */

await runStep(async () => {
  const cleanup = loadCleanup();
  if (cleanup?.kind === 'lease') await revokeIssuedLease(cleanup.program, cleanup.folder, cleanup.connection);
  else if (cleanup !== undefined) await stopQuorate(cleanup.folder, cleanup.kind);
  return 0;
});
