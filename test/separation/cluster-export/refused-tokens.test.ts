import { expect, it } from 'vitest';
import type { ExportedEntity, ExportedTokenMetadata } from '../../../src/separation/cluster-policy-export-schema.ts';
import { omitTokensOfDeletedEntities } from '../../../src/separation/cluster-export/deleted-entity-tokens.ts';

const token = (accessor: string, entity?: string): ExportedTokenMetadata => ({
  ...{ accessor, namespace: '', displayName: '', path: 'auth/userpass/login/a', policies: ['strong'] },
  ...{ identityPolicies: [], externalPolicies: {}, type: 'service', ttl: 60, uses: 0 },
  ...(entity === undefined ? {} : { entity }),
});
const alice: ExportedEntity = {
  ...{ id: 'alice', name: 'alice', disabled: false, policies: [], metadata: {}, aliases: [], merged: ['allison'] },
};
const tokens = [token('own', 'alice'), token('merged', 'allison'), token('nobody'), token('refused', 'deleted')];
const earlier = new Set(tokens.map(({ accessor }) => accessor));
const left = (given: Partial<Parameters<typeof omitTokensOfDeletedEntities>[1]>): readonly string[] =>
  omitTokensOfDeletedEntities(tokens, { earlier, entities: [alice], isComplete: true, ...given }).map(
    ({ accessor }) => accessor,
  );

it('leaves out a token whose entity is deleted, and no other', () => {
  expect(left({})).toEqual(['own', 'merged', 'nobody']);
});

it('keeps one whose entity may only be out of sight, or newer than what was read', () => {
  expect(left({ isComplete: false })).toContain('refused');
  expect(left({ earlier: new Set(['own']) })).toContain('refused');
});
