import { isIP } from 'node:net';
import * as v from 'valibot';
import { cidrSchema } from '../core/cidr.ts';
import { DURATION_PATTERN } from '../core/duration.ts';
import { filePathSchema } from './auth-methods.ts';

/** Schema of the `edge` section of `quorate.yaml`: the proxies in front of a cluster's servers. */

const port = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535));
const limitValue = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(1_000_000));
const ip = v.pipe(
  v.string(),
  v.check((text) => isIP(text) !== 0, 'expected an IP address such as 10.0.0.9'),
);
const host = v.pipe(
  v.string(),
  v.regex(/^[A-Za-z0-9][A-Za-z0-9.-]{0,252}$|^[0-9A-Fa-f:]{2,39}$/, 'expected a host name or IP address'),
);
/** A file path that needs no quoting in HAProxy or Vault configuration. */
const file = v.pipe(v.string(), v.regex(/^[\w./+@-]+$/, 'expected a path without spaces or special characters'));
/** A Vault API path without `/v1/`. A trailing `*` matches anything. */
const apiPath = v.pipe(
  v.string(),
  v.regex(/^[\w.-]+(?:\/[\w.-]+)*(?:\/?\*)?$/, 'expected a path such as auth/approle'),
);

const limit = (perMinute: number) =>
  v.optional(
    v.strictObject({
      /** Requests per node per minute. */
      'per-node': v.optional(limitValue, perMinute),
      'paths': v.optional(v.array(apiPath)),
    }),
    {},
  );

const maxAgeSchema = (defaultAge: string) =>
  v.optional(
    v.pipe(v.string(), v.regex(DURATION_PATTERN, 'expected a duration such as 90s, 15m or 1h30m')),
    defaultAge,
  );
const listName = v.pipe(
  v.string(),
  v.regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'expected only lower-case letters, digits and dashes'),
  v.notValues(['countries', 'trial'], 'the blocklist names countries and trial are reserved'),
);
const countryCodes = v.optional(
  v.pipe(
    v.array(v.pipe(v.string(), v.regex(/^[A-Z]{2}$/, 'expected a two-letter upper-case country code, such as DE'))),
    v.minLength(1),
  ),
);

/** Blocklists and country rules. Their files are kept up to date outside quorate. */
const refuse = v.strictObject({
  lists: v.optional(v.record(listName, v.strictObject({ file: filePathSchema, oldest: maxAgeSchema('2d') })), {}),
  countries: v.optional(
    v.pipe(
      v.strictObject({
        /** A database in MaxMind's format. */
        database: filePathSchema,
        oldest: maxAgeSchema('60d'),
        /** Blocks all other countries. Addresses with no known country are allowed. */
        only: countryCodes,
        not: countryCodes,
      }),
      v.check(
        ({ only, not }) => (only === undefined) !== (not === undefined),
        'set either "only" (allowed countries) or "not" (blocked countries)',
      ),
    ),
  ),
});

/** The frontend that terminates TLS. Each file's path is on the machine that reads it. */
const clients = v.strictObject({
  'port': v.optional(port, 8300),
  /** On the proxies: their certificate and key in one file, and the CA that issues client certificates. */
  'certificate': v.optional(file, '/etc/haproxy/quorate/edge.pem'),
  'authority': v.optional(file, '/etc/haproxy/quorate/clients-ca.pem'),
  /** On the proxies: the CA and client certificate for connections to the servers. */
  'servers-authority': v.optional(file, '/etc/haproxy/quorate/servers-ca.pem'),
  'proxy-certificate': v.optional(file, '/etc/haproxy/quorate/proxy.pem'),
  /** On the servers: the CA that issued `proxy-certificate`. */
  'proxies-authority': v.optional(file, '/opt/openbao/tls/proxies-ca.pem'),
  /** Paths to allow in addition to logins, credentials, and a client's own token and leases. */
  'paths': v.optional(v.array(apiPath), []),
});

/** Selects the servers' pods, if they run in Kubernetes. */
const pods = v.strictObject({
  namespace: v.pipe(
    v.string(),
    v.regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'expected only lower-case letters, digits and dashes'),
  ),
  labels: v.pipe(
    v.record(v.string(), v.string()),
    v.check(
      (labels) => Object.keys(labels).length > 0,
      'at least one pod label is required, or every pod in the namespace would match',
    ),
  ),
});

export const edgeProxySchema = v.strictObject({
  /** The addresses from which the proxies reach the servers. */
  'proxies': v.optional(v.array(ip), []),
  /** The address on which the proxies listen. Default: all addresses. */
  'listen': v.optional(ip),
  /** The port of the frontend to the active node. */
  'leader-port': v.optional(port),
  /** Backend address of each peer. If set, the addresses in the cluster's `peers` are those of the frontends. */
  'servers': v.optional(
    v.record(
      v.string(),
      v.strictObject({
        'address': host,
        /** The port of the listener for the proxies. */
        'port': v.optional(port, 8210),
        /** The port of the peer's regular listener, which only the other peers may reach. */
        'own-port': v.optional(port, 8200),
        /** The port of the listener for the `clients` frontend. */
        'clients-port': v.optional(port, 8220),
      }),
    ),
  ),
  /** Paths of the servers' certificate and key, on the servers. */
  'tls-certificate': v.optional(file),
  'tls-key': v.optional(file),
  /** Client networks, each with the number of nodes that share one source address. */
  'networks': v.optional(v.array(v.strictObject({ network: cidrSchema, nodes: v.optional(limitValue, 1) }))),
  'pods': v.optional(pods),
  'refuse': v.optional(refuse),
  'clients': v.optional(clients),
  'limits': v.optional(
    v.strictObject({
      /** Limit per node, for both new connections in ten seconds and open connections. */
      connections: v.optional(limitValue, 10),
      logins: limit(20),
      credentials: limit(20),
    }),
    {},
  ),
});

export type EdgeProxyConfig = v.InferOutput<typeof edgeProxySchema>;
