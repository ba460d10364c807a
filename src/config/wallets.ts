import * as v from 'valibot';
import { cidrSchema } from '../core/cidr.ts';
import { DURATION_PATTERN } from '../core/duration.ts';
import { walletBackupSchema, regionNameSchema } from './wallet-backup.ts';

/** What `quorate.yaml` says of wallets: who their nodes are, where each keeps its share, and how it gets there. */

const mount = v.pipe(
  v.string(),
  v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/, 'expected a mount name: letters, digits, dots and dashes'),
);
/** Names of wallets, nodes and roles: they become segments of paths, and need no escaping in a policy. */
export const walletIdentifierSchema = v.pipe(
  v.string(),
  v.regex(/^[a-z0-9][a-z0-9-]{0,62}$/, 'expected only lower-case letters, digits and dashes'),
);
const text = v.pipe(v.string(), v.minLength(1));
const texts = v.pipe(v.array(text), v.minLength(1));
const duration = v.pipe(v.string(), v.regex(DURATION_PATTERN, 'expected a duration such as 90s, 15m or 1h30m'));

/** A namespace, named from the root: `team/a`. */
export const namespacePathSchema = v.pipe(
  v.string(),
  v.regex(
    /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}(\/[A-Za-z0-9][A-Za-z0-9._-]{0,63}){0,9}$/,
    'expected a full namespace path, such as team/a',
  ),
);

const roleCommon = {
  /** Default: that of the node's `auth`, else what the method is called. */
  mount: v.optional(mount),
  /** Default: that of the node's `auth`, else WALLET-NODE. */
  name: v.optional(walletIdentifierSchema),
  /** How long a login is good for. */
  ttl: v.optional(duration, '10m'),
};

/** The role that `quorate shares setup` makes for a node to log in with. */
const role = v.variant('method', [
  v.strictObject({
    'method': v.literal('approle'),
    ...roleCommon,
    /** How many logins a secret id is good for; 0: any number. */
    'secret-id-uses': v.optional(v.pipe(v.number(), v.integer(), v.minValue(0)), 1),
    'secret-id-ttl': v.optional(duration, '24h'),
  }),
  v.strictObject({
    'method': v.literal('cert'),
    ...roleCommon,
    /** The node's certificate, or the authority that issued it, in PEM. */
    'certificate': text,
    'common-names': v.optional(texts),
    'dns-names': v.optional(texts),
  }),
  v.strictObject({
    'method': v.literal('kubernetes'),
    ...roleCommon,
    'service-account': walletIdentifierSchema,
    'service-account-namespace': walletIdentifierSchema,
    'audience': text,
  }),
  v.strictObject({
    'method': v.literal('jwt'),
    ...roleCommon,
    'audience': text,
    'subject': text,
    'user-claim': v.optional(text, 'sub'),
    'claims': v.optional(v.record(text, v.union([text, texts])), {}),
  }),
]);

const program = v.pipe(v.string(), v.regex(/^\/[^\0\n]+$/, 'expected the absolute path of a program'));
/** A program gets the share only where the file says so: one that was written for public data may log its input. */
const verifier = v.union([program, v.strictObject({ program, 'reads-share': v.boolean() })]);

const signingKey = v.pipe(
  v.string(),
  v.regex(
    /^(?:ed25519|p256):[A-Za-z0-9+/]{43,88}={0,2}$/,
    "expected the MPC node's public key, as printed by quorate shares enroll",
  ),
);

/** A wallet; `auth` is the schema of a login. */
export function createWalletSchema<A extends v.GenericSchema>(auth: A) {
  return v.strictObject({
    'threshold': v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255)),
    'nodes': v.pipe(
      v.record(
        walletIdentifierSchema,
        v.strictObject({
          'cluster': mount,
          'namespace': v.optional(namespacePathSchema),
          'mount': v.optional(mount, 'mpc'),
          /** The public half of its signing key, as `quorate shares enroll` prints it. */
          'signing-key': signingKey,
          /** Keys that were replaced. Each still counts for the epochs up to its last one. */
          'former-signing-keys': v.optional(
            v.array(
              v.strictObject({ 'key': signingKey, 'last-epoch': v.pipe(v.number(), v.integer(), v.minValue(0)) }),
            ),
            [],
          ),
          /** Where the node and its cluster are. Default: the cluster's name. */
          'region': v.optional(regionNameSchema),
          'backup': v.optional(walletBackupSchema),
          /** Its root certificate for TLS between the nodes, as `quorate node tls --root` prints it. */
          'tls-root': v.optional(
            v.pipe(
              v.string(),
              v.regex(
                /^[A-Za-z0-9+/]{200,8000}={0,2}$/,
                "expected the MPC node's root certificate, as printed by quorate node tls --root",
              ),
            ),
          ),
          /** How the node itself logs in; an operator logs in as the cluster says. */
          'auth': v.optional(auth),
          /** Where the node's logins may come from. */
          'network': v.optional(v.array(cidrSchema), []),
          'role': v.optional(role),
        }),
      ),
      v.check((nodes) => Object.keys(nodes).length >= 2, 'a wallet needs at least two MPC nodes'),
    ),
    /** Checks public commitments of schemes that quorate does not know. */
    'verifier': v.optional(verifier),
    /** The key that owns the funds. An epoch with another key is refused. */
    'public-key': v.optional(
      v.pipe(
        v.string(),
        v.regex(/^(?:0x)?(?:[0-9a-f]{2}){1,128}$/i, 'expected a public key in hexadecimal, in quotes'),
        v.transform((hex) => hex.toLowerCase().replace(/^0x/, '')),
      ),
    ),
    /** Accepts that the loss of one node can lose the wallet, and silences the warning. */
    'backup': v.optional(v.literal('none')),
    /** Whoever is root on a cluster that two nodes share reads the stores of both: said in every report. */
    'accept-shared-root': v.optional(v.boolean(), false),
  });
}

/**
 * Whether each name that is made of a wallet's and a node's (policies, roles, namespaces) stands for one thing: `a-b` and
 * `c` make the same as `a` and `b-c`.
 */
export function hasUniqueMpcNodeNames(wallets: Readonly<Record<string, { readonly nodes: object }>>): boolean {
  const names = Object.entries(wallets).flatMap(([wallet, { nodes }]) =>
    Object.keys(nodes).flatMap((node) => [`${wallet}-${node}`, `${wallet}-${node}-operator`]),
  );
  return new Set(names).size === names.length;
}

export type MpcNodeAuthRoleConfig = v.InferOutput<typeof role>;

/** What a node's `auth` may say; which of it depends on the method. */
export interface MpcNodeAuthSettings {
  readonly 'method': string;
  readonly 'mount'?: string | undefined;
  readonly 'role'?: string | undefined;
  readonly 'role-id'?: string;
}

/** How a node logs in. */
interface NodeLogin {
  readonly method: string;
  readonly mount: string;
  /** As which role; for AppRole its name, not its id. */
  readonly role: string;
}

/** The login of a node of a wallet: as its `role` says, then its `auth`, where that is of the same method. */
export function resolveMpcNodeAuth(
  wallet: string,
  node: string,
  {
    role: given,
    auth,
  }: { readonly role?: MpcNodeAuthRoleConfig | undefined; readonly auth?: MpcNodeAuthSettings | undefined },
): NodeLogin | undefined {
  const method = given?.method ?? auth?.method;
  if (method === undefined) return undefined;
  const own = auth?.method === method ? auth : undefined;
  return {
    method,
    mount: given?.mount ?? own?.mount ?? method,
    role: given?.name ?? own?.role ?? `${wallet}-${node}`,
  };
}

/** What a node names itself by to its AppRole: no secret, and the same in its setup and in its unit. */
export const resolveMpcNodeAppRoleId = (wallet: string, node: string, auth: MpcNodeAuthSettings | undefined): string =>
  (auth?.method === 'approle' ? auth['role-id'] : undefined) ?? `${wallet}-${node}`;
