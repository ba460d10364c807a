import { isIP } from 'node:net';
import * as v from 'valibot';
import { cidrSchema } from '../core/cidr.ts';
import { DURATION_PATTERN } from '../core/duration.ts';
import { filePathSchema } from './auth-methods.ts';

/** What `quorate.yaml` says of the proxies in front of a cluster's servers. */

const port = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535));
const most = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(1_000_000));
const ip = v.pipe(
  v.string(),
  v.check((text) => isIP(text) !== 0, 'expected an IP address such as 10.0.0.9'),
);
const host = v.pipe(
  v.string(),
  v.regex(/^[A-Za-z0-9][A-Za-z0-9.-]{0,252}$|^[0-9A-Fa-f:]{2,39}$/, 'expected a host name or IP address'),
);
/** As a configuration of HAProxy or of a server can hold it. */
const file = v.pipe(v.string(), v.regex(/^[\w./+@-]+$/, 'expected a path without spaces or special characters'));
/** Of the servers' API, without `/v1/`; a star at its end stands for anything. */
const apiPath = v.pipe(
  v.string(),
  v.regex(/^[\w.-]+(?:\/[\w.-]+)*(?:\/?\*)?$/, 'expected a path such as auth/approle'),
);

const limit = (perMinute: number) =>
  v.optional(
    v.strictObject({
      /** Requests of one node in a minute. */
      'per-node': v.optional(most, perMinute),
      'paths': v.optional(v.array(apiPath)),
    }),
    {},
  );

const oldest = (time: string) =>
  v.optional(v.pipe(v.string(), v.regex(DURATION_PATTERN, 'expected a duration such as 90s, 15m or 1h30m')), time);
const listName = v.pipe(
  v.string(),
  v.regex(/^(?!(?:countries|trial)$)[a-z0-9][a-z0-9-]{0,62}$/, 'expected only lower-case letters, digits and dashes'),
);
const codes = v.optional(
  v.pipe(
    v.array(v.pipe(v.string(), v.regex(/^[A-Z]{2}$/, 'expected a two-letter upper-case country code, such as DE'))),
    v.minLength(1),
  ),
);

/** Whom the proxies refuse: networks in files that something else keeps up to date. */
const refuse = v.strictObject({
  lists: v.optional(v.record(listName, v.strictObject({ file: filePathSchema, oldest: oldest('2d') })), {}),
  countries: v.optional(
    v.pipe(
      v.strictObject({
        /** In MaxMind's format. */
        database: filePathSchema,
        oldest: oldest('60d'),
        /** All others, as far as an address has a country. */
        only: codes,
        not: codes,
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
  /** Of the proxies: their certificate and its key in one file, and who issues those of the clients. */
  'certificate': v.optional(file, '/etc/haproxy/quorate/edge.pem'),
  'authority': v.optional(file, '/etc/haproxy/quorate/clients-ca.pem'),
  /** With these the proxies speak to the servers. */
  'servers-authority': v.optional(file, '/etc/haproxy/quorate/servers-ca.pem'),
  'proxy-certificate': v.optional(file, '/etc/haproxy/quorate/proxy.pem'),
  /** Of the servers: who issued `proxy-certificate`. */
  'proxies-authority': v.optional(file, '/opt/openbao/tls/proxies-ca.pem'),
  /** What may be asked for besides logins, credentials, and a program's own token and leases. */
  'paths': v.optional(v.array(apiPath), []),
});

/** Where the servers are pods. */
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
  /** Where the proxies listen; without it on all their addresses. */
  'listen': v.optional(ip),
  /** The port of the frontend to the active node. */
  'leader-port': v.optional(port),
  /** Where each peer is behind the proxies. Then the addresses of the cluster's peers are those of the frontends. */
  'servers': v.optional(
    v.record(
      v.string(),
      v.strictObject({
        'address': host,
        /** Of the listener for the proxies. */
        'port': v.optional(port, 8210),
        /** Of its own listener, which only the other peers may reach. */
        'own-port': v.optional(port, 8200),
        /** The port of the listener for the `clients` frontend. */
        'clients-port': v.optional(port, 8220),
      }),
    ),
  ),
  /** The servers' certificate and its key, as they find them. */
  'tls-certificate': v.optional(file),
  'tls-key': v.optional(file),
  /** Who comes, and how many nodes stand behind one address of theirs. */
  'networks': v.optional(v.array(v.strictObject({ network: cidrSchema, nodes: v.optional(most, 1) }))),
  'pods': v.optional(pods),
  'refuse': v.optional(refuse),
  'clients': v.optional(clients),
  'limits': v.optional(
    v.strictObject({
      /** New connections of one node in ten seconds, and its open ones. */
      connections: v.optional(most, 10),
      logins: limit(20),
      credentials: limit(20),
    }),
    {},
  ),
});

export type EdgeProxyConfig = v.InferOutput<typeof edgeProxySchema>;
