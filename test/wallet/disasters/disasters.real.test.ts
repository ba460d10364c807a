import { beforeAll, describe, it } from 'vitest';
import { sample } from '../../sample.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';
import { TESTED_LIBRARIES } from '../programs/driver.ts';
import { CONTROL, DISASTERS, playDisaster } from './disasters.ts';
import { createSite, type Site } from './site.ts';

let site: Site;

beforeAll(async () => {
  site = await createSite(SERVER);
});

// The two servers together play every disaster with each library. `npm run faults:shares` plays all combinations.
const offset = FLAVOUR === 'vault' ? 1 : 0;

describe.concurrent('a 2-of-2 wallet', { timeout: 1_200_000 }, () => {
  for (const [index, disaster] of sample(`disasters on ${SERVER}`, DISASTERS, 2).entries()) {
    const library = disaster.needsFrost ? 'frost' : TESTED_LIBRARIES[(index + offset) % TESTED_LIBRARIES.length]!;
    it(`signs again after the disaster "${disaster.name}", with ${library}`, async ({ expect }) => {
      expect(await playDisaster(site, library, disaster)).toEqual({ signs: true });
    });
  }

  it('is reported as lost after a lost disk without a backup', async ({ expect }) => {
    expect(await playDisaster(site, 'frost', CONTROL)).toEqual({ signs: false });
  });
});
