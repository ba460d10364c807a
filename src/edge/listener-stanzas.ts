import { isIP } from 'node:net';
import { type EdgeProxyTopology, formatHostPort, type PeerHaproxyFrontend } from './proxy-topology.ts';

/** A documentation address (RFC 5737), so that no client is trusted until the proxies are configured. */
const PLACEHOLDER_PROXY_ADDRESS = '192.0.2.1';

/** The response header in which a listener names its peer. No endpoint of the API identifies a standby. */
export const PEER_NAME_HEADER = 'X-Quorate-Peer';

/**
 * Renders a peer's `listener` stanzas for the proxies, to add beside its existing listener. They work in OpenBao and
 * HashiCorp Vault.
 */
export function renderListenerStanza(
  { peer, host, port, clientsPort }: PeerHaproxyFrontend,
  edge: EdgeProxyTopology,
): string {
  const { proxies, certificate, key, clients } = edge;
  const bindHost = isIP(host) === 0 ? '0.0.0.0' : host;
  const authorizedAddresses = (proxies.length === 0 ? [PLACEHOLDER_PROXY_ADDRESS] : proxies).join(',');
  return [
    'listener "tcp" {',
    `  address         = "${formatHostPort(bindHost, port)}"`,
    '  # Each listener needs a separate cluster address.',
    `  cluster_address = "${formatHostPort(bindHost, port + 1)}"`,
    `  tls_cert_file   = "${certificate}"`,
    `  tls_key_file    = "${key}"`,
    '  # Do not use deny_unauthorized: in OpenBao, one connection from an unauthorised address',
    '  # then stops the listener until the server restarts.',
    '  proxy_protocol_behavior         = "allow_authorized"',
    `  proxy_protocol_authorized_addrs = "${authorizedAddresses}"`,
    '  # quorate edge check reads this header to identify the peer that responded.',
    `  custom_response_headers { "default" = { "${PEER_NAME_HEADER}" = ["${peer}"] } }`,
    '}',
    '',
    ...(clients === undefined
      ? []
      : [
          '# Listener for the HAProxy frontend "clients", which terminates TLS.',
          'listener "tcp" {',
          `  address         = "${formatHostPort(bindHost, clientsPort)}"`,
          `  cluster_address = "${formatHostPort(bindHost, clientsPort + 1)}"`,
          `  tls_cert_file   = "${certificate}"`,
          `  tls_key_file    = "${key}"`,
          `  tls_client_ca_file                    = "${clients['proxies-authority']}"`,
          '  tls_require_and_verify_client_cert    = true',
          `  x_forwarded_for_authorized_addrs      = "${authorizedAddresses}"`,
          '  # Set explicitly: the documented default of both settings is true, but OpenBao 2.7.2 defaults to false.',
          '  x_forwarded_for_reject_not_present    = true',
          '  x_forwarded_for_reject_not_authorized = true',
          '  # For the cert auth method. OpenBao reads only the first decoder setting, and Vault only the second.',
          '  x_forwarded_for_client_cert_header    = "Client-Cert"',
          '  x_forwarded_for_client_cert_decoders  = ["RFC9440"]',
          '  x_forwarded_for_client_cert_header_decoders = "BASE64"',
          '}',
          '',
        ]),
  ].join('\n');
}
