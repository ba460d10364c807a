import { randomBytes, randomUUID } from 'node:crypto';

/* What all servers of a cluster have in common, for those of `quorum-server.ts`: tokens, policies, logins, other writes. */

export type Body = Readonly<Record<string, unknown>>;

export interface Answer {
  readonly status: number;
  readonly data?: unknown;
  /** A login's. */
  readonly auth?: unknown;
  readonly errors?: readonly string[];
}

export const ok = (data: unknown): Answer => ({ status: 200, data });
export const no = (status: number, ...errors: readonly string[]): Answer => ({ status, errors });
export const DONE: Answer = { status: 204 };
const DENIED = no(403, '1 error occurred:\n\t* permission denied\n\n');

const LETTERS = 24;
/** Of a root token, and of its one-time pad. */
export const TOKEN_LENGTH = LETTERS + 2;
const LOCK = 'quorate/data/ceremony-lock';
const SECRET_ID = /^(auth\/[^/]+\/role\/[^/]+)\/(?:secret-id(?:\/lookup)?|secret-id-accessor\/destroy|role-id)$/;

interface Token {
  readonly accessor: string;
  readonly policies: readonly string[];
  readonly path: string;
  readonly may: (capability: string, path: string) => boolean;
}

export class QuorumStorage {
  readonly #tokens = new Map<string, Token>();
  readonly #stored = new Map<string, Body>([
    ['sys/policies/acl/default', { policy: 'path "cubbyhole/*" { capabilities = ["read"] }' }],
  ]);
  /** The roles that they are of. */
  readonly #secretIds = new Map<string, string>();
  /** Where the lock of ceremonies lies. */
  hasLockStore = true;
  #lock: { readonly version: number; readonly data: unknown } | undefined;

  /** @returns the token, and adds it. */
  makeToken(
    policies: readonly string[],
    path: string,
    may: Token['may'] = (capability, of) => this.#allows(policies, capability, of),
  ): { readonly token: string; readonly accessor: string } {
    const made = { token: `s.${randomBytes(LETTERS / 2).toString('hex')}`, accessor: randomUUID() };
    this.#tokens.set(made.token, { accessor: made.accessor, policies, path, may });
    return made;
  }

  /** What the lock of ceremonies says. */
  get lockData(): unknown {
    return this.#lock?.data;
  }

  get rootAccessors(): readonly string[] {
    return [...this.#tokens.values()].flatMap(({ accessor, policies }) =>
      policies.includes('root') ? [accessor] : [],
    );
  }

  revoke(accessor: unknown): void {
    for (const [token, one] of this.#tokens) if (one.accessor === accessor) this.#tokens.delete(token);
  }

  write(path: string, data: Body): void {
    this.#stored.set(path, data);
  }

  /** @returns why this token may not do that, if so. */
  refusal(token: string, method: string, path: string, lists: boolean): Answer | undefined {
    const who = this.#tokens.get(token);
    if (who === undefined) return no(403, 'permission denied');
    const capability = lists ? 'list' : method === 'GET' ? 'read' : method === 'DELETE' ? 'delete' : 'update';
    return who.may(capability, path) ? undefined : DENIED;
  }

  call(request: string, body: Body, token: string): Answer {
    const [method = '', path = ''] = request.split(' ');
    if (path === LOCK && !this.hasLockStore) return no(404, `no handler for route "${path}"`);
    switch (request) {
      case 'GET auth/token/lookup-self':
        return ok(this.#tokens.get(token));
      case 'POST auth/token/revoke-self':
        this.#tokens.delete(token);
        return DONE;
      case 'GET auth/token/accessors':
        return ok({ keys: [...this.#tokens.values()].map(({ accessor }) => accessor) });
      case 'POST auth/token/lookup-accessor': {
        const found = [...this.#tokens.values()].find(({ accessor }) => accessor === body['accessor']);
        return found === undefined ? no(400, 'invalid accessor') : ok({ ...found, creation_time: 0 });
      }
      case 'POST auth/token/revoke-accessor':
        this.revoke(body['accessor']);
        return DONE;
      case 'POST sys/capabilities-self': {
        const all = ['create', 'read', 'update', 'delete', 'list', 'sudo'];
        const may = this.#tokens.get(token)?.may;
        const granted = (one: string): readonly string[] => all.filter((capability) => may?.(capability, one));
        return ok(Object.fromEntries((body['paths'] as readonly string[]).map((one) => [one, granted(one)])));
      }
      case `GET ${LOCK}`:
        return this.#lock === undefined ? no(404) : ok({ data: this.#lock.data, metadata: this.#lock });
      case `POST ${LOCK}`: {
        const { version } = this.#lock ?? { version: 0 };
        if ((body['options'] as Body)['cas'] !== version)
          return no(400, 'check-and-set parameter did not match the current version');
        this.#lock = { version: version + 1, data: body['data'] };
        return ok({ version: version + 1 });
      }
    }
    const [, mount] = /^(auth\/(?!token\/)[^/]+)\//.exec(path) ?? [];
    if (mount !== undefined && !this.#stored.has(`sys/${mount}`)) return no(404, `no handler for route "${path}"`);
    const [, role] = SECRET_ID.exec(path) ?? [];
    if (role !== undefined) return this.#secretId(method, path.slice(role.length + 1), role, body);
    if (method === 'DELETE') this.#stored.delete(path);
    if (method === 'POST' || method === 'PUT') {
      if (String(body['policy']).endsWith('{')) return no(400, 'failed to parse policy');
      this.#stored.set(path, body);
    }
    if (method !== 'GET') return DONE;
    const found = this.#stored.get(path);
    return found === undefined ? no(404) : ok(found);
  }

  #secretId(method: string, part: string, role: string, { secret_id: id, secret_id_accessor: accessor }: Body): Answer {
    const own = [...this.#secretIds].flatMap(([one, of]) => (of === role ? [one] : []));
    switch (`${method} ${part}`) {
      case 'GET role-id':
        return ok({ role_id: role });
      case 'GET secret-id':
        return own.length === 0 ? no(404) : ok({ keys: own });
      case 'POST secret-id/lookup':
        return own.includes(String(id)) ? ok({}) : DONE;
      case 'POST secret-id-accessor/destroy':
        this.#secretIds.delete(String(accessor));
        return DONE;
      default: {
        const made = randomUUID();
        this.#secretIds.set(made, role);
        return ok({ secret_id: made, secret_id_accessor: made });
      }
    }
  }

  /** By AppRole, or as a user, whose password nobody checks here. */
  login(path: string, { role_id: role, secret_id: id }: Body): Answer {
    const of = typeof role === 'string' ? role : path.replace('/login/', '/users/');
    const data = this.#stored.get(of);
    if (data === undefined || (role !== undefined && this.#secretIds.get(String(id)) !== role))
      return no(400, 'invalid role or secret ID');
    const policies = data['token_policies'] as readonly string[];
    const { token } = this.makeToken(policies, path);
    return { status: 200, auth: { client_token: token, policies } };
  }

  /** As the server reads policies, without namespaces and the like. */
  #allows(policies: readonly string[], capability: string, path: string): boolean {
    if (policies.includes('root') || /^(?:auth\/token\/(?:lookup|revoke)-self|sys\/capabilities-self)$/.test(path))
      return true;
    return policies.some((name) => {
      const text = String(this.#stored.get(`sys/policies/acl/${name}`)?.['policy']);
      return [...text.matchAll(/path "([^"]+)" \{ capabilities = \[([^\]]*)\]/g)].some(
        ([, rule = '', granted = '']) => {
          const fits = rule.endsWith('*') ? path.startsWith(rule.slice(0, -1)) : path === rule;
          return fits && granted.includes(`"${capability}"`);
        },
      );
    });
  }
}
