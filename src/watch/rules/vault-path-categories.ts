/**
 * The meaning of every API path that writes or exports, by the type of its mount. test/watch/rules/vault-path-categories.real.test.ts
 * compares this table with the OpenAPI documents of both servers.
 *
 * Paths are relative to the mount, and written as in a policy. A path stands for writes and deletes; `GET:` makes it stand
 * for reads, and `DELETE:` for deletes alone. The first match counts.
 */

/** Changes that the rule `configuration` reports. */
export type ConfigurationChangeKind =
  | 'audit'
  | 'plugin'
  | 'policy'
  | 'login'
  | 'mount'
  | 'server'
  | 'engine'
  | 'role'
  | 'key';
/** Actions that the rule `privileged-path` reports. */
export type PrivilegedRequestCategory =
  | 'raw'
  | 'snapshot'
  | 'memory'
  | 'remove-peer'
  | 'mass-revoke'
  | 'orphan'
  | 'step-down';
/** Actions that the rule `key-material` reports. */
export type KeyMaterialRequestCategory = 'export-key' | 'delete-key' | 'sign-ca';
/** `use` is ordinary use. `quorum` belongs to the rule `quorum-operation`. */
export type VaultRequestCategory =
  | 'use'
  | 'quorum'
  | ConfigurationChangeKind
  | PrivilegedRequestCategory
  | KeyMaterialRequestCategory;

type Rows = Readonly<Partial<Record<VaultRequestCategory, string>>>;

const SYSTEM: Rows = {
  'use': `audit-hash/* capabilities capabilities-self capabilities-accessor decode-token tools/* wrapping/*
    leases/lookup leases/lookup/* leases/renew leases/renew/* leases/revoke leases/revoke/* leases/tidy
    renew renew/* revoke revoke/* mfa/validate control-group/request control-group/authorize
    internal/specs/openapi GET:internal/counters/activity/export workflows/execute/* workflows/trace/*
    managed-keys/+/+/test/sign reporting/scan storage/raft/bootstrap/challenge
    GET:rotate/config GET:rotate/keyring/config GET:rotate/+/init GET:rotate/+/verify`,
  'quorum': `rotate rotate/keyring rotate/root rotate/+/init rotate/+/update rotate/+/verify
    rekey/init rekey/update rekey/verify rekey-recovery-key/init rekey-recovery-key/update rekey-recovery-key/verify
    generate-root/attempt generate-root/update generate-root-token/attempt generate-root-token/update
    replication/*/generate-operation-token/attempt replication/*/generate-operation-token/update
    seal namespaces/*/seal namespaces/*/unseal storage/raft/snapshot storage/raft/snapshot-force`,
  'raw': 'raw raw/* GET:raw GET:raw/*',
  'snapshot': 'GET:storage/raft/snapshot GET:storage/raft/snapshot-auto/*',
  'memory': 'GET:pprof GET:pprof/*',
  'remove-peer': 'storage/raft/remove-peer',
  'mass-revoke': 'leases/revoke-prefix/* leases/revoke-force/* revoke-prefix/* revoke-force/*',
  'step-down': 'step-down',
  'export-key': 'GET:rekey/backup GET:rekey/recovery-key-backup GET:rotate/+/backup',
  'delete-key': 'DELETE:managed-keys/* DELETE:external-keys/configs/+/keys/+',
  'audit': 'audit/* config/auditing/*',
  'plugin': 'plugins/*',
  'policy': 'policy/* policies/*',
  'login': 'auth/* config/group-policy-application mfa/method/* GET:mfa/method/totp/+/generate locked-users/*',
  'mount': 'mounts/* remount',
  'key': 'managed-keys/* external-keys/*',
  'server': `namespaces/* quotas/* config/* workflows/* activation-flags/* internal/counters/config loggers loggers/*
    replication/* storage/raft/* sealwrap/rewrap rotate/config rotate/keyring/config rotate/+/backup
    rekey/backup rekey/recovery-key-backup init unseal generate-root`,
};

const IDENTITY: Rows = {
  use: 'lookup/* oidc/introspect oidc/provider/+/authorize oidc/provider/+/token oidc/provider/+/userinfo',
  login: 'alias* entity* group* persona* mfa/* oidc/* scim/*',
};

const TOKEN: Rows = {
  use: `create create/+ lookup lookup-self lookup-accessor renew renew-self renew-accessor
    revoke revoke-self revoke-accessor tidy`,
  orphan: 'create-orphan revoke-orphan',
  login: 'roles/*',
};

/** All other auth methods. A write that is not listed counts as a change, also for a plugin. */
export const AUTH_METHOD_PATH_CATEGORIES: Rows = {
  use: `login login/* cel/login oidc/auth_url oidc/callback oidc/poll tidy/*
    role/+/secret-id role/+/custom-secret-id role/+/secret-id/lookup role/+/secret-id/destroy
    role/+/secret-id-accessor/lookup role/+/secret-id-accessor/destroy`,
  login: `config config/* rotate-root role/* cel/role/* users/* groups/* map/* certs/* crls/*
    identity-accesslist/* identity-whitelist/* roletag-denylist/* roletag-blacklist/*`,
};

const TRANSIT: Rows = {
  'use': `encrypt/* decrypt/* rewrap/* datakey/* derive-key/* sign/* verify/* hmac/* cmac/* hash hash/* random random/*
    keys/+/csr GET:export/public-key/* GET:export/certificate-chain/*`,
  'export-key': 'GET:export/* GET:byok-export/* GET:backup/*',
  'delete-key': 'DELETE:keys/* keys/+/trim',
  'key': 'keys/* restore restore/*',
  'engine': 'config/* cache-config',
};

const PKI: Rows = {
  'use': `issue/* sign/* sign-verbatim sign-verbatim/* cel/issue/* cel/sign/* revoke revoke-with-key ocsp tidy tidy-cancel
    issuer/+/issue/+ issuer/+/sign/+ issuer/+/sign-verbatim issuer/+/sign-verbatim/+
    issuer/+/sign-revocation-list issuer/+/resign-crls DELETE:eab/+
    acme/account/* acme/authorization/* acme/challenge/* acme/new-* acme/order* acme/revoke-cert
    roles/+/acme/* issuer/+/acme/* issuer/+/roles/+/acme/*
    GET:crl/rotate GET:crl/rotate-delta GET:cert/+/raw GET:cert/+/raw/pem`,
  'export-key': '*/generate/exported issuers/generate/+/exported root/rotate/exported',
  'delete-key': 'DELETE:root DELETE:key/+ DELETE:issuer/+ issuer/+/revoke',
  'sign-ca': '+/sign-intermediate +/sign-self-issued issuer/+/sign-intermediate issuer/+/sign-self-issued',
  'key': 'root/* intermediate/* issuer/+ issuers/* key/+ keys/* config/ca',
  'role': 'roles/* cel/roles/*',
  'engine': 'config/* acme/mgmt/*',
};

const SSH: Rows = {
  'use': 'sign/* issue/* creds/* lookup verify tidy/*',
  'delete-key': 'DELETE:config/ca DELETE:issuer/+',
  'key': 'config/ca issuer/+ issuers/*',
  'role': 'roles/*',
  'engine': 'config/*',
};

/** Databases, RabbitMQ, Kubernetes, LDAP, Consul, Nomad, the clouds, and plugins. */
export const CREDENTIAL_ENGINE_PATH_CATEGORIES: Rows = {
  use: `creds/* sts/* key/* token/* library/+/check-in library/+/check-out
    roleset/+/key roleset/+/token static-account/+/key static-account/+/token impersonated-account/+/token`,
  role: `role/* roles/* static-role/* static-roles/* rotate-role/* library/*
    roleset/* static-account/* impersonated-account/*`,
  engine: 'config config/* rotate-root rotate-root/* reset/* reload/*',
};

export const PATH_CATEGORIES_BY_MOUNT_TYPE: Readonly<Record<string, Rows>> = {
  system: SYSTEM,
  identity: IDENTITY,
  token: TOKEN,
  transit: TRANSIT,
  pki: PKI,
  ssh: SSH,
  totp: { 'use': 'code/*', 'delete-key': 'DELETE:keys/*', 'key': 'keys/*' },
  kv: { engine: 'config', use: '*' },
  generic: { use: '*' },
  cubbyhole: { use: '*' },
};
