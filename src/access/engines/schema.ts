import * as v from 'valibot';
import { resourceNameSchema, durationSecondsSchema, hasUniqueNames } from '../../vault/setup/auth-role-schema.ts';

const text = v.pipe(v.string(), v.minLength(1));
const domain = v.pipe(
  v.string(),
  v.regex(
    /^(?=.{1,253}$)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/,
    'a domain such as app.internal',
  ),
);
const urls = v.optional(v.array(v.pipe(v.string(), v.regex(/^https?:\/\/[^\s,@]+$/, 'an http or https URL'))), []);
const roles = <const S extends v.GenericSchema<unknown, { readonly name: string }>>(role: S) =>
  v.pipe(
    v.array(role),
    v.check((items) => hasUniqueNames(items.map((one) => one.name)), 'two roles have the same name'),
  );

/** A certificate's common name has at most 64 characters (RFC 5280, appendix A). */
const title = v.pipe(
  v.string(),
  v.regex(/^[\p{L}\p{N}][\p{L}\p{N} ._-]{0,63}$/u, 'up to 64 letters, digits and spaces'),
);

const authority = v.pipe(
  v.strictObject({
    'name': title,
    /** The file to write the CSR to, and the file to read the certificate signed by the root CA from. */
    'request': v.optional(text),
    'certificate': v.optional(text),
    /** Lifetime of a root CA generated on the server. */
    'self-signed': v.optional(durationSecondsSchema),
  }),
  v.check(
    (one) => (one['self-signed'] === undefined) === (one.request !== undefined && one.certificate !== undefined),
    "set either both 'request' and 'certificate' (the CSR and certificate files, for an external root CA) or 'self-signed'",
  ),
  v.check(
    (one) => one.request === undefined || one.request !== one.certificate,
    "the settings 'request' (CSR file) and 'certificate' must name different files",
  ),
);

/** A PKI engine, for `quorate exec --cert` and for API keys that are certificates. */
const certificates = v.strictObject({
  mount: v.optional(resourceNameSchema, 'pki'),
  authority,
  /** URLs of the revocation data and the CA certificate, embedded in each issued certificate. */
  urls: v.optional(v.strictObject({ crl: urls, issuer: urls, ocsp: urls })),
  roles: v.optional(
    roles(
      v.strictObject({
        'name': resourceNameSchema,
        'domains': v.pipe(v.array(domain), v.minLength(1)),
        'subdomains': v.optional(v.boolean(), false),
        'ip-addresses': v.optional(v.boolean(), false),
        'key': v.optional(v.picklist(['ec', 'rsa'], 'ec or rsa'), 'ec'),
        /** Maximum TTL. */
        'ttl': durationSecondsSchema,
      }),
    ),
    [],
  ),
});
export type PkiEngineConfig = v.InferOutput<typeof certificates>;

/** An SSH engine, for `quorate exec --ssh`. */
const ssh = v.strictObject({
  mount: v.optional(resourceNameSchema, 'ssh'),
  roles: v.pipe(
    roles(
      v.strictObject({
        name: resourceNameSchema,
        /** User names on the SSH servers. */
        principals: v.pipe(
          v.array(v.pipe(v.string(), v.regex(/^[A-Za-z0-9_][A-Za-z0-9_.@-]*$/, 'a user name'))),
          v.minLength(1),
        ),
        extensions: v.optional(
          v.array(v.pipe(v.string(), v.regex(/^[a-z][a-zA-Z0-9@.-]*$/, 'an SSH extension such as permit-pty'))),
          ['permit-pty'],
        ),
        /** Maximum TTL. */
        ttl: durationSecondsSchema,
      }),
    ),
    v.minLength(1),
  ),
});
export type SshEngineConfig = v.InferOutput<typeof ssh>;

/** A transit key, which encrypts or signs for programs and never leaves the server. */
const encryptionKey = v.strictObject({
  'name': resourceNameSchema,
  'mount': v.optional(resourceNameSchema, 'transit'),
  'type': v.optional(
    v.picklist(
      ['aes256-gcm96', 'chacha20-poly1305', 'rsa-4096', 'ed25519', 'ecdsa-p256'],
      'aes256-gcm96, chacha20-poly1305, rsa-4096, ed25519 or ecdsa-p256',
    ),
    'aes256-gcm96',
  ),
  /** Interval of automatic rotation. Data encrypted with earlier key versions stays readable. */
  'rotate-every': v.optional(v.pipe(durationSecondsSchema, v.minValue(3600, 'at least 1h'))),
  /** Maximum time for which a program started by `quorate exec --transit` can use the key. */
  'login-ttl': v.optional(durationSecondsSchema, '24h'),
});
export type TransitKeyConfig = v.InferOutput<typeof encryptionKey>;

/** Schemas of the setup file's secrets engine sections. */
export const secretsEngineSchemas = {
  'certificates': v.optional(v.array(certificates), []),
  'ssh': v.optional(v.array(ssh), []),
  'encryption-keys': v.pipe(
    v.optional(v.array(encryptionKey), []),
    v.check(
      (items) => hasUniqueNames(items.map((one) => `${one.mount}/${one.name}`)),
      'two encryption keys have the same name',
    ),
  ),
};

/** Lists the mount paths of a file's engines. A transit mount shared by several keys appears once. */
export const listEngineMounts = (setup: {
  readonly 'certificates': readonly PkiEngineConfig[];
  readonly 'ssh': readonly SshEngineConfig[];
  readonly 'encryption-keys': readonly TransitKeyConfig[];
}): readonly string[] => [
  ...[...setup.certificates, ...setup.ssh].map(({ mount }) => mount),
  ...new Set(setup['encryption-keys'].map(({ mount }) => mount)),
];
