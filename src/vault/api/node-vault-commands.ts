import nodeVault from 'node-vault';
import nodeVaultCommands from 'node-vault/src/commands.js';
import { QuorateError } from '../../core/errors.ts';
import type { HttpMethod } from '../cluster/peer.ts';
import { ENDPOINTS_ADDED_TO_NODE_VAULT, NODE_VAULT_ENDPOINTS } from './endpoints.ts';

type Endpoints = typeof NODE_VAULT_ENDPOINTS & typeof ENDPOINTS_ADDED_TO_NODE_VAULT;

/** The name of an endpoint that has one of the methods `M`. */
export type EndpointName<M extends HttpMethod = HttpMethod> = {
  [N in keyof Endpoints]: Endpoints[N][0] extends M ? N : never;
}[keyof Endpoints];

type ParameterNames<Template> = Template extends `${string}{{${infer Name}}}${infer Rest}`
  ? Name | ParameterNames<Rest>
  : never;

/** The arguments after an endpoint's name: its path parameters, if it has any. */
type PathArguments<N extends keyof Endpoints> = [ParameterNames<Endpoints[N][1]>] extends [never]
  ? []
  : [parameters: Readonly<Record<ParameterNames<Endpoints[N][1]>, string>>];

/** The first two arguments of `PeerSession.request`. */
export type ApiCall<M extends HttpMethod = HttpMethod> = readonly [method: M, path: string];

type PathParameters = Readonly<Record<string, unknown>>;

/** The part of a node-vault client that resolves commands. */
interface Resolver {
  generateFunction(name: string, command: { readonly method: string; readonly path: string }): void;
}

type GeneratedCommand = (parameters: PathParameters) => { readonly method: HttpMethod; readonly path: string };

let resolver: (Resolver & Partial<Record<EndpointName, GeneratedCommand>>) | undefined;

/**
 * Resolves a node-vault command to its method and path: `session.request(...apiCall('tokenRevokeSelf'), {})`.
 * The body is not an argument, so that node-vault's templates and validators never receive a secret.
 */
export function apiCall<N extends EndpointName>(name: N, ...[parameters]: PathArguments<N>): ApiCall<Endpoints[N][0]> {
  return runCommand(name, parameters ?? {}) as ApiCall<Endpoints[N][0]>;
}

type PathResolver<M extends HttpMethod> = <N extends EndpointName<M>>(
  name: N,
  ...parameters: PathArguments<N>
) => string;

const resolvePath = (name: EndpointName, parameters: PathParameters = {}): string => runCommand(name, parameters)[1];

/** Resolves a GET command for `PeerSession.read` or `PeerSession.download`. */
export const readPath: PathResolver<'GET'> = resolvePath;

/** Resolves a LIST command for `PeerSession.list`. */
export const listPath: PathResolver<'LIST'> = resolvePath;

/** Resolves a POST command for `PeerSession.write` or `PeerSession.upload`. */
export const writePath: PathResolver<'POST'> = resolvePath;

/** Resolves a DELETE command for `PeerSession.delete`. */
export const deletePath: PathResolver<'DELETE'> = resolvePath;

/** Returns an endpoint's path for a capability check or a message. Generates no command, so constants may use it. */
export const endpointPath: PathResolver<HttpMethod> = (name: EndpointName, parameters: PathParameters = {}) =>
  renderPath(findCommand(name).path, parameters).slice(1);

function runCommand(name: EndpointName, parameters: PathParameters): ApiCall {
  if (Object.values(parameters).some((value) => typeof value !== 'string')) {
    throw new QuorateError('bug', `a path parameter of ${name} is not a string`);
  }
  resolver ??= createResolver();
  if (resolver[name] === undefined) resolver.generateFunction(name, findCommand(name));
  const request = resolver[name]?.(parameters);
  if (request === undefined)
    throw new QuorateError('bug', `the node-vault library did not generate the command ${name}`);
  return [request.method, request.path.slice(1)];
}

/** Omits node-vault's `schema` and `tokenSource`: with them, it would drop unknown fields and keep tokens. */
function findCommand(name: EndpointName): { readonly method: string; readonly path: string } {
  if (!isNodeVaultEndpoint(name)) {
    const [method, path] = ENDPOINTS_ADDED_TO_NODE_VAULT[name];
    return { method, path };
  }
  const command = nodeVaultCommands[name];
  if (command === undefined) throw new QuorateError('bug', `the node-vault library has no command ${name}`);
  return { method: command.method, path: command.path };
}

function isNodeVaultEndpoint(name: EndpointName): name is keyof typeof NODE_VAULT_ENDPOINTS {
  return Object.hasOwn(NODE_VAULT_ENDPOINTS, name);
}

/**
 * Creates a node-vault client whose commands return their request instead of sending it. The session selects the peer,
 * retries and reads pages; each attempt is then sent by the node-vault client of that peer's `VaultClient`.
 */
function createResolver(): Resolver {
  const options = {
    'commands': {},
    'mustache': { render: renderPath },
    'request-promise': { defaults: () => undefined },
  };
  const client = nodeVault(options);
  return Object.assign(client, { token: undefined, request: (request: unknown) => request });
}

/** A parameter, and the default that node-vault gives some: `{{mount_point}}{{^mount_point}}jwt{{/mount_point}}`. */
const PARAMETER = /\{\{(\w+)\}\}(?:\{\{\^\1\}\}\w*\{\{\/\1\}\})?/g;

/** Replaces mustache, which escapes HTML. Values are inserted unchanged: `VaultClient` checks and encodes the path. */
function renderPath(template: string, parameters: PathParameters): string {
  return template.replace(PARAMETER, (_match, key: string) => {
    const value = parameters[key];
    if (typeof value !== 'string') throw new QuorateError('bug', `the path parameter ${key} is missing`);
    return value;
  });
}
