import type { ServerProduct } from '../../vault/cluster/server-product.ts';
import { createVaultResource, type VaultResource } from '../../vault/setup/resource.ts';
import type { PkiEngineConfig, SshEngineConfig } from './schema.ts';

export const buildMountResource = (
  { mount }: { readonly mount: string },
  type: 'pki' | 'ssh' | 'transit',
): VaultResource => ({
  path: `sys/mounts/${mount}`,
  data: { type },
  kind: 'mount',
});

/**
 * Builds a PKI engine's URL settings and roles. Every field that could widen a role is set explicitly, so that it is
 * compared.
 */
export function buildPkiResources(
  { mount, urls, roles }: PkiEngineConfig,
  flavour: ServerProduct,
): readonly VaultResource[] {
  return [
    ...(urls === undefined
      ? []
      : [
          createVaultResource(`${mount}/config/urls`, {
            crl_distribution_points: urls.crl,
            issuing_certificates: urls.issuer,
            ocsp_servers: urls.ocsp,
          }),
          // Verifiers reject an expired CRL, and without this a server rebuilds the CRL only on a revocation.
          createVaultResource(`${mount}/config/crl`, { auto_rebuild: true }),
        ]),
    ...roles.map((one) =>
      createVaultResource(`${mount}/roles/${one.name}`, {
        issuer_ref: 'default',
        allowed_domains: one.domains,
        allow_bare_domains: true,
        allow_subdomains: one.subdomains,
        allow_ip_sans: one['ip-addresses'],
        allow_any_name: false,
        allow_glob_domains: false,
        allow_localhost: false,
        allow_wildcard_certificates: false,
        allowed_domains_template: false,
        allowed_other_sans: [],
        allowed_uri_sans: [],
        allowed_user_ids: [],
        enforce_hostnames: true,
        cn_validations: ['email', 'hostname'],
        require_cn: false,
        code_signing_flag: false,
        email_protection_flag: false,
        ext_key_usage: [],
        ext_key_usage_oids: [],
        key_type: one.key,
        key_bits: one.key === 'ec' ? 256 : 2048,
        ttl: one.ttl,
        max_ttl: one.ttl,
        not_after: '',
        // Otherwise a request with not_after gets a certificate that outlives max_ttl (OpenBao 2.7.2, Vault 1.14.0).
        ...(flavour === 'openbao' ? { not_after_bound: 'ttl-limited' } : {}),
      }),
    ),
  ];
}

export const buildSshRoleResources = ({ mount, roles }: SshEngineConfig): readonly VaultResource[] =>
  roles.map(({ name, principals, extensions, ttl }) =>
    createVaultResource(`${mount}/roles/${name}`, {
      key_type: 'ca',
      allow_user_certificates: true,
      allow_host_certificates: false,
      allowed_users: principals.join(','),
      allowed_users_template: false,
      // The principal for requests that name none.
      default_user: principals.length === 1 ? principals[0] : '',
      default_user_template: false,
      allowed_extensions: extensions.join(','),
      default_extensions: Object.fromEntries(extensions.map((one) => [one, ''])),
      default_extensions_template: false,
      allowed_critical_options: '',
      allow_user_key_ids: false,
      ttl,
      max_ttl: ttl,
    }),
  );
