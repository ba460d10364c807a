import { describe, it } from 'vitest';
import type { ServerName } from '../servers.ts';
import { FLAVOUR, SERVER } from './server.ts';

/*
 * Tests of behaviour that only some servers have. On the other servers they are not registered, so that "skipped" always
 * means that a test could not run on this machine.
 */

/** `vault` is every version of Vault. */
type Selector = ServerName | 'vault-2';

const unregistered: () => undefined = Object.assign(() => undefined, {
  each: () => unregistered,
  skipIf: () => unregistered,
});

function isSelected(selectors: readonly Selector[]): boolean {
  return selectors.some((one) => one === FLAVOUR || one === (SERVER === 'vault' ? 'vault-2' : SERVER));
}

export function describeOn(...servers: readonly Selector[]): typeof describe {
  return isSelected(servers) ? describe : (unregistered as unknown as typeof describe);
}

export function itOn(...servers: readonly Selector[]): typeof it {
  return isSelected(servers) ? it : (unregistered as unknown as typeof it);
}
