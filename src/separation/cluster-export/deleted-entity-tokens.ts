import type { ExportedEntity, ExportedTokenMetadata } from '../cluster-policy-export-schema.ts';

interface EntitySnapshot {
  /** Accessors of the tokens that existed before any entity was read. */
  readonly earlier: ReadonlySet<string>;
  readonly entities: readonly ExportedEntity[];
  /** Whether `entities` contains all entities that the cluster had at that time. */
  readonly isComplete: boolean;
}

/**
 * Removes the tokens of deleted entities, which servers reject regardless of type and policies (OpenBao 2.7.2, Vault
 * 1.14.0). Tokens of a merged entity stay valid under its old id.
 *
 * A missing entity may also be newer than the listing, or unreadable. So a token is removed only if it predates the
 * listing, and all entities were read.
 */
export function omitTokensOfDeletedEntities(
  tokens: readonly ExportedTokenMetadata[],
  { earlier, entities, isComplete }: EntitySnapshot,
): ExportedTokenMetadata[] {
  const entityIds = new Set(entities.flatMap(({ id, merged }) => [id, ...merged]));
  return tokens.filter(
    ({ accessor, entity }) => !isComplete || entity === undefined || entityIds.has(entity) || !earlier.has(accessor),
  );
}
