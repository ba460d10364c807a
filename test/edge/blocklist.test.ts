import { describe, expect, it } from 'vitest';
import { MAX_BLOCKLIST_MAP_BYTES, renderBlocklistMap } from '../../src/edge/blocklist.ts';

describe('a blocklist map', () => {
  it('is refused if the next refresh could not read it', () => {
    // A long name stands in for millions of networks.
    const name = 'a'.repeat(MAX_BLOCKLIST_MAP_BYTES / 256);
    const networks = Array.from({ length: 256 }, (_, index) => `10.0.0.${index}`);
    expect(() => renderBlocklistMap(new Map([[name, networks]]))).toThrow('would be larger than 256 MiB');
  });
});
