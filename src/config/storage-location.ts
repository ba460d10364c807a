import * as v from 'valibot';

export const regionNameSchema = v.pipe(
  v.string(),
  v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/, 'expected a region name: letters, digits, dots and dashes'),
);

export const storagePathSchema = v.pipe(v.string(), v.regex(/^[^\p{Cc}]{1,1000}$/u, 'expected a path'));

export interface StorageLocation {
  folder: string;
  region?: string | undefined;
}

/** A folder that holds backups, snapshots or a recovery kit: a path, or a path with the region of its storage. */
export const storageLocationSchema = v.pipe(
  v.union([storagePathSchema, v.strictObject({ folder: storagePathSchema, region: v.optional(regionNameSchema) })]),
  v.transform((one): StorageLocation => (typeof one === 'string' ? { folder: one } : one)),
);
