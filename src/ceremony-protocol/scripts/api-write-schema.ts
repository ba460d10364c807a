import * as v from 'valibot';
import { mayContainSecret } from '../../core/secret-detection.ts';

/** One reviewed write to the server's API. */
export const apiWriteSchema = v.strictObject({
  path: v.pipe(
    v.string(),
    v.maxLength(300),
    v.regex(/^[A-Za-z0-9_.~@+-]+(\/[A-Za-z0-9_.~@+-]+)*$/, 'an API path without /v1/, such as sys/policies/acl/NAME'),
    v.check(
      (path) => !path.split('/').some((part) => part === '.' || part === '..'),
      'a path without . or .. segments',
    ),
    // Check the text that will be recorded now: after the write it would be too late.
    v.check((path) => !mayContainSecret(`POST ${path}`), 'this path appears to contain a share or a token'),
  ),
  data: v.optional(v.record(v.string(), v.unknown()), {}),
});

export type ApiWrite = v.InferOutput<typeof apiWriteSchema>;
