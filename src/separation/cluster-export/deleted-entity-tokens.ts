import type { ExportedEntity, ExportedTokenMetadata } from '../cluster-policy-export-schema.ts';

interface EntitySnapshot {
  /** Accessors of the tokens that were there before any entity was read. */
  readonly earlier: ReadonlySet<string>;
  readonly entities: readonly ExportedEntity[];
  /** Whether these are all entities that the cluster had then. */
  readonly isWhole: boolean;
}

/**
 * Without the tokens of deleted entities: servers refuse them, of whatever type and with whatever policies (OpenBao 2.7.2,
 * Vault 1.14.0). Those of an entity that was merged into another one go on, under its old id.
 *
 * An entity that was not read may also be newer, or out of sight. So a token is left out only where it is older than what was
 * read, and all entities were.
 */
export function omitTokensOfDeletedEntities(
  tokens: readonly ExportedTokenMetadata[],
  { earlier, entities, isWhole }: EntitySnapshot,
): ExportedTokenMetadata[] {
  const known = new Set(entities.flatMap(({ id, merged }) => [id, ...merged]));
  return tokens.filter(
    ({ accessor, entity }) => !isWhole || entity === undefined || known.has(entity) || !earlier.has(accessor),
  );
}
