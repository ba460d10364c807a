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
    v.check((all) => hasUniqueNames(all.map((one) => one.name)), 'two roles have the same name'),
  );

/** The common name of a certificate has 64 characters at most (RFC 5280, appendix A). */
const title = v.pipe(
  v.string(),
  v.regex(/^[\p{L}\p{N}][\p{L}\p{N} ._-]{0,63}$/u, 'up to 64 letters, digits and spaces'),
);

const authority = v.pipe(
  v.strictObject({
    'name': title,
    /** Where the request for the root is written, and where what the root made of it is found. */
    'request': v.optional(text),
    'certificate': v.optional(text),
    /** How long a root lasts that is made on the server. */
    'self-signed': v.optional(durationSecondsSchema),
  }),
  v.check(
    (one) => (one['self-signed'] === undefined) === (one.request !== undefined && one.certificate !== undefined),
    'set either request and certificate (the CSR and certificate files, for an external root CA) or self-signed',
  ),
  v.check(
    (one) => one.request === undefined || one.request !== one.certificate,
    'request and certificate must be different files',
  ),
);

/** A PKI engine, for `quorate exec --cert`, and for keys that are certificates. */
const certificates = v.strictObject({
  mount: v.optional(resourceNameSchema, 'pki'),
  authority,
  /** Where verifiers find revocations and the authority's own certificate; they are in each certificate. */
  urls: v.optional(v.strictObject({ crl: urls, issuer: urls, ocsp: urls })),
  roles: v.optional(
    roles(
      v.strictObject({
        'name': resourceNameSchema,
        'domains': v.pipe(v.array(domain), v.minLength(1)),
        'subdomains': v.optional(v.boolean(), false),
        'ip-addresses': v.optional(v.boolean(), false),
        'key': v.optional(v.picklist(['ec', 'rsa'], 'ec or rsa'), 'ec'),
        /** At most. */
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
        /** Users on the servers. */
        principals: v.pipe(
          v.array(v.pipe(v.string(), v.regex(/^[A-Za-z0-9_][A-Za-z0-9_.@-]*$/, 'a user name'))),
          v.minLength(1),
        ),
        extensions: v.optional(
          v.array(v.pipe(v.string(), v.regex(/^[a-z][a-zA-Z0-9@.-]*$/, 'an SSH extension such as permit-pty'))),
          ['permit-pty'],
        ),
        /** At most. */
        ttl: durationSecondsSchema,
      }),
    ),
    v.minLength(1),
  ),
});
export type SshEngineConfig = v.InferOutput<typeof ssh>;

/** A key of the transit engine, which encrypts or signs for programs and never leaves the server. */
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
  /** The server makes a new version so often; what earlier ones have encrypted stays readable. */
  'rotate-every': v.optional(v.pipe(durationSecondsSchema, v.minValue(3600, 'at least 1h'))),
  /** How long a program can use it that `quorate exec --transit` has started, at most. */
  'login-ttl': v.optional(durationSecondsSchema, '24h'),
});
export type TransitKeyConfig = v.InferOutput<typeof encryptionKey>;

/** The parts of a setup file about engines. */
export const secretsEngineSchemas = {
  'certificates': v.optional(v.array(certificates), []),
  'ssh': v.optional(v.array(ssh), []),
  'encryption-keys': v.pipe(
    v.optional(v.array(encryptionKey), []),
    v.check(
      (all) => hasUniqueNames(all.map((one) => `${one.mount}/${one.name}`)),
      'two encryption keys have the same name',
    ),
  ),
};

/** Where the engines of a file are, each once. */
export const listEngineMounts = (setup: {
  readonly 'certificates': readonly PkiEngineConfig[];
  readonly 'ssh': readonly SshEngineConfig[];
  readonly 'encryption-keys': readonly TransitKeyConfig[];
}): readonly string[] => [
  ...[...setup.certificates, ...setup.ssh].map(({ mount }) => mount),
  ...new Set(setup['encryption-keys'].map(({ mount }) => mount)),
];
