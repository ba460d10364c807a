import { join, resolve } from 'node:path';
import type { Context } from '../../cli/context.ts';
import { readCertificates } from '../../core/certificates.ts';
import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import type { Caller } from '../../database/caller.ts';
import { type Members, payloadOf } from '../../vault/responses.ts';
import { acquire, keepAlive, type LiveCredential, release, succeed } from '../../database/exec/live-credential.ts';
import { finish } from '../../database/exec/run.ts';
import { reuse } from '../../database/idempotency.ts';
import { askForCredential, type Credential, leaseFrom } from '../../database/lease.ts';
import type { ClusterLogin } from '../../vault/login/outcome.ts';
import type { CallOptions } from '../../vault/peer.ts';
import { serverCli } from '../../vault/server-cli.ts';
import { endedOf } from '../ending.ts';
import { engineRefusal } from '../engine-refusal.ts';
import type { PrivateFolder } from '../folder.ts';
import type { Ended, Grant, Provider } from '../grant.ts';
import { makeOnce, type Memory } from '../memory.ts';
import type { RoleRequest } from '../role-request.ts';
import type { Wanted } from './wanted.ts';

interface KubernetesRequest {
  readonly wanted: RoleRequest;
  readonly login: ClusterLogin;
  readonly again: () => Promise<ClusterLogin>;
  readonly times: Wanted['times'];
  readonly folder: () => Promise<PrivateFolder>;
  readonly warn: (text: string) => void;
  /** With an idempotency key. */
  readonly memory: Memory | undefined;
}

/** Where a cluster is, and the authority of its certificate in PEM, where that is none of the system's. */
interface Place {
  readonly server: string;
  readonly authority: string | undefined;
}

const VARIABLE = 'KUBECONFIG';
/** Seconds: for a job that may be repeated, nobody renews the token that the login hangs on. */
const LONG = 24 * 3600;

/** A service account of a Kubernetes cluster, by a role of the Kubernetes engine. */
export function kubernetesProvider(context: Context, request: KubernetesRequest): Provider {
  const { wanted, login, again, times, folder, warn, memory } = request;
  const { mount, role, settings } = wanted;
  const { session } = login;
  const common = {
    ...{ mount, role, login, again, warn, revokeTimeout: times.revoke },
    tokenTtl: memory === undefined ? times.tokenTtl / 1000 : LONG,
    issue: (caller: Caller, options: CallOptions) => issue(caller, wanted, options),
  };
  const end = async (live: LiveCredential): Promise<Ended> => {
    const { revoked, left } = await finish(common, live);
    await release(live);
    const { username: account, lease } = live.credential;
    return endedOf(
      { what: `the login to Kubernetes as ${account}`, facts: { lease: lease.id, account }, until: lease.expires },
      // Nothing can revoke a token of an account that stays.
      revoked === undefined ? { why: left?.said ?? '' } : { revoked: MADE.test(account) ? true : 'expires' },
    );
  };
  let last: LiveCredential | undefined;
  const grantOf = async (live: LiveCredential, place: Place): Promise<Grant> => {
    last = live;
    const { credential, renewal, span } = live;
    const token = credential.password.exposeText();
    const at = await (await folder()).write(VARIABLE, { config: configOf(place, credential, token) });
    return {
      ...{ kind: 'kubernetes', name: `${mount}/${role}`, renewal, span, secrets: [token] },
      variables: new Map([[VARIABLE, join(at, 'config')]]),
      succeed: async ({ signal }) => grantOf(await succeed({ ...common, signal }, live), place),
      async end() {
        const ended = await end(live);
        if (last === live) await memory?.forget();
        return ended;
      },
    };
  };
  return async ({ signal }) => {
    const ca = settings.get('ca')?.at(-1);
    const authority = ca === undefined ? undefined : await readCertificates(resolve(context.cwd, ca));
    const place = await findPlace(session, wanted, authority, signal);
    const live = await makeOnce<LiveCredential>({
      memory,
      async restore(content) {
        const earlier = await reuse(session, content);
        return earlier === undefined ? undefined : keepAlive(earlier, session, warn);
      },
      make: () => acquire({ ...common, signal }),
      keep: ({ credential: { username, password, lease } }) => ({
        ...{ username, password: password.exposeText(), lease: lease.id },
      }),
      drop: end,
    });
    try {
      return await grantOf(live, place);
    } catch (error) {
      await end(live);
      throw error;
    }
  };
}

/** As the command line says, else as the engine has it. @throws QuorateError `usage`; `server-error` for no engine. */
async function findPlace(
  caller: Caller,
  { mount, role, settings }: RoleRequest,
  authority: string | undefined,
  signal: AbortSignal,
): Promise<Place> {
  const given = settings.get('server')?.at(-1);
  if (given !== undefined) return secure({ server: given, authority });
  const path = `${mount}/config`;
  const reply = await caller.request('GET', path, undefined, { signal });
  const { kubernetes_host: server, kubernetes_ca_cert: theirs } = payloadOf(reply);
  if (typeof server === 'string' && server !== '') {
    const own = typeof theirs === 'string' && theirs !== '' ? theirs : undefined;
    return secure({ server, authority: authority ?? own });
  }
  if (reply.status === 404 && reply.errors.length > 0) throw engineRefusal({ mount, role }, `GET ${path}`, reply);
  throw new QuorateError('usage', `it is not known where the Kubernetes cluster of ${mount} is`, {
    hint: `Name it: --kubernetes ${role},server=https://kubernetes.example:6443,ca=ca.pem. Or let the login read it: path "${path}" { capabilities = ["read"] }`,
  });
}

/** Without a scheme, `kubectl` takes http. @throws QuorateError `usage`. */
function secure(place: Place): Place {
  if (/^https:\/\/[^/]/.test(place.server)) return place;
  throw new QuorateError('usage', 'the address of the Kubernetes cluster does not begin with https://', {
    hint: 'The token would be sent unencrypted. Name the cluster: server=https://kubernetes.example:6443',
  });
}

async function issue(
  caller: Caller,
  { mount, role, settings }: RoleRequest,
  options: CallOptions,
): Promise<Credential> {
  const path = `${mount}/creds/${role}`;
  const body = {
    kubernetes_namespace: settings.get('namespace')?.at(-1),
    ttl: settings.get('ttl')?.at(-1),
    cluster_role_binding: settings.get('cluster-role-binding')?.at(-1) === 'true',
  };
  const asked = Date.now();
  const reply = await askForCredential(caller, { method: 'POST', path, body, role }, options);
  if (reply.status !== 200) {
    const isUnnamed = reply.errors.some((line) => line.includes("'kubernetes_namespace' is required"));
    const hint = isUnnamed
      ? `Name it: --kubernetes ${role},namespace=apps`
      : reply.status === 403
        ? `The login needs: path "${path}" { capabilities = ["update"] }`
        : `Does the role allow this? ${serverCli()} read ${mount}/roles/${role} shows it.`;
    throw engineRefusal({ mount, role }, `POST ${path}`, reply, hint);
  }
  const {
    service_account_name: name,
    service_account_namespace: namespace,
    service_account_token: token,
  } = payloadOf(reply);
  const lease = leaseFrom(reply.body as Members, asked);
  if (typeof name !== 'string' || typeof namespace !== 'string' || typeof token !== 'string' || lease.id === '') {
    throw new QuorateError('server-response', `${path} answered without a service account, its token and a lease`);
  }
  return { username: `${namespace}/${name}`, password: Secret.fromText(token), lease };
}

/** What `kubectl` and client libraries read: JSON is YAML too. */
function configOf({ server, authority }: Place, { username }: Credential, token: string): string {
  const name = 'quorate';
  const [namespace] = username.split('/');
  const data =
    authority === undefined ? {} : { 'certificate-authority-data': Buffer.from(authority).toString('base64') };
  return `${JSON.stringify({
    'apiVersion': 'v1',
    'kind': 'Config',
    'clusters': [{ name, cluster: { server, ...data } }],
    'users': [{ name, user: { token } }],
    'contexts': [{ name, context: { cluster: name, user: name, namespace } }],
    'current-context': name,
  })}\n`;
}

/** A service account that the server made for this has the time and 24 random characters in its name (both servers). */
const MADE = /-\d{10}-[a-z0-9]{24}$/;
