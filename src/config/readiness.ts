import { resolve } from 'node:path';
import * as v from 'valibot';
import { DEFAULT_MAX_AGE_DAYS, type EvidenceKind, type EvidencePolicy } from '../core/evidence.ts';
import { storageLocationSchema, storagePathSchema } from './storage-location.ts';

/** Schema of the `readiness` section of `quorate.yaml`. */

const days = v.pipe(v.number(), v.minValue(0), v.maxValue(3660));
const maxAge = (kind: EvidenceKind) => v.optional(days, DEFAULT_MAX_AGE_DAYS[kind]);

export const readinessSchema = v.strictObject({
  'max-age-days': v.optional(
    v.strictObject({
      'drill': maxAge('drill'),
      'snapshot': maxAge('snapshot'),
      'snapshot-test': maxAge('snapshot-test'),
      'backup': maxAge('backup'),
      'trial-restore': maxAge('trial-restore'),
      'kit': maxAge('kit'),
    }),
    {},
  ),
  /** The off-site copy of the recovery kit. */
  'kit': v.optional(storageLocationSchema),
  /** The allowed signers files with which auditors verify records. */
  'signers': v.optional(v.array(storagePathSchema), []),
});

export type ReadinessConfig = v.InferOutput<typeof readinessSchema>;

export function resolveReadinessFilePaths(readiness: ReadinessConfig, folder: string): ReadinessConfig {
  const { kit, signers } = readiness;
  return {
    ...readiness,
    kit: kit && { ...kit, folder: resolve(folder, kit.folder) },
    signers: signers.map((file) => resolve(folder, file)),
  };
}

/** Returns the age limits of quorate.yaml, or the defaults if there is no such file. */
export function getEvidencePolicy(
  config: { readonly readiness: ReadinessConfig } | undefined,
  now = new Date(),
): EvidencePolicy {
  return { now, maxAgeDays: config?.readiness['max-age-days'] ?? DEFAULT_MAX_AGE_DAYS };
}
