import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { atEnd } from './at-end.ts';

/** The frontend that stands in for a server's address (through-edge.ts). */
interface EdgeRoute {
  readonly frontend: string;
  /** Selects the command lines that use it. */
  readonly commands: RegExp;
  readonly certificate: Readonly<Record<'BAO_CLIENT_CERT' | 'BAO_CLIENT_KEY', string>> | undefined;
}

type Variables = Readonly<Record<string, string>>;

const routes = new Map<string, EdgeRoute>();
atEnd(() => {
  routes.clear();
});

export function addEdgeRoute(server: string, route: EdgeRoute): void {
  routes.set(server, route);
}

/** Replaces the servers' addresses in a command's arguments, variables and `quorate.yaml` with their frontends. */
export function routeCommand(
  given: readonly string[],
  cwd: string,
  variables: Variables = {},
): { readonly args: readonly string[]; readonly env: Variables } {
  let [args, env] = [given, variables];
  const file = join(cwd, 'quorate.yaml');
  const original = routes.size > 0 && !given.includes('--config') && existsSync(file) ? readFileSync(file, 'utf8') : '';
  let config = original;
  for (const [server, { frontend, commands, certificate }] of routes) {
    if (!commands.test(given.join(' '))) continue;
    const replace = (text: string): string => text.replaceAll(server, frontend);
    if ([...args, ...Object.values(env)].some((text) => text.includes(server))) {
      args = args.map(replace);
      env = { ...certificate, ...Object.fromEntries(Object.entries(env).map(([name, text]) => [name, replace(text)])) };
    }
    const settings =
      certificate === undefined
        ? ''
        : `    client-certificate: ${certificate.BAO_CLIENT_CERT}\n    client-key: ${certificate.BAO_CLIENT_KEY}\n`;
    config = config.replace(/^ {4}peers:\n(?: {6}.*\n)+/gm, (peers) =>
      peers.includes(server) ? `${settings}${replace(peers)}` : peers,
    );
  }
  if (config === original) return { args, env };
  // Beside the original, so that relative paths stay valid. Concurrent commands must not share the file.
  const routed = join(cwd, `quorate-${crypto.randomUUID()}.yaml`);
  writeFileSync(routed, config);
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  return { args: args.toSpliced(end, 0, '--config', routed), env };
}
