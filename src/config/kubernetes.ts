import * as v from 'valibot';

/** The name that a server's certificate must have. */
export const tlsServerNameSchema = v.pipe(
  v.string(),
  v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$/, 'expected up to 253 letters, digits, dots and dashes'),
);

/** The pods of a cluster that runs in Kubernetes. */
export const kubernetesSchema = v.strictObject({
  /** Required, so that `kubectl config use-context` cannot send shares to another cluster. */
  'context': v.pipe(v.string(), v.regex(/^[ -~]{1,253}$/, 'expected a context name from kubectl config get-contexts')),
  'namespace': v.pipe(
    v.string(),
    v.regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'expected only lower-case letters, digits and dashes'),
  ),
  'selector': v.pipe(
    v.string(),
    v.regex(/^[\w!][\w./=!(), -]{0,999}$/, 'expected a label selector such as app.kubernetes.io/name=vault'),
  ),
  'port': v.optional(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535))),
  'server-name': v.optional(tlsServerNameSchema),
  'accept-plaintext': v.optional(v.boolean()),
});

export type KubernetesConfig = v.InferOutput<typeof kubernetesSchema>;
