import { beforeAll, describe, it } from 'vitest';
import { FLAVOUR, SERVER } from '../../support/server.ts';
import { CONTROL, DISASTERS, playDisaster } from './disasters.ts';
import { createSite, type Site } from './site.ts';

let site: Site;

beforeAll(async () => {
  site = await createSite(SERVER);
});

// The two servers together play every disaster with both libraries. `npm run faults:shares` plays all combinations.
const offset = FLAVOUR === 'vault' ? 1 : 0;

describe.concurrent('a 2-of-2 wallet', { timeout: 1_200_000 }, () => {
  for (const [index, disaster] of DISASTERS.entries()) {
    const library = (index + offset) % 2 === 0 ? 'frost' : 'dkls';
    it(`signs again after the disaster "${disaster.name}", with ${library}`, async ({ expect }) => {
      expect(await playDisaster(site, library, disaster)).toEqual({ signs: true });
    });
  }

  it('is reported as lost after a lost disk without a backup', async ({ expect }) => {
    expect(await playDisaster(site, 'frost', CONTROL)).toEqual({ signs: false });
  });
});
