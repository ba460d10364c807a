import { parseSync, Visitor } from 'rolldown/utils';
import { describe, expect, it } from 'vitest';
import { ENDPOINTS_ADDED_TO_NODE_VAULT, NODE_VAULT_ENDPOINTS } from '../../src/vault/api/endpoints.ts';
import { readTracked, trackedFiles } from './source-tree.ts';

const sources = trackedFiles().filter((path) => /^src\/.*\.ts$/.test(path) && !path.startsWith('src/vault/api/'));

/** A path below a built-in mount. A string with whitespace is a message. */
const BUILT_IN_PATH = /^(?:sys|auth\/token|identity)\/\S*$/;

/** Code before a path that is compared, names a setup resource or an audit entry, is in a policy, or is in a message. */
const NOT_A_CALL_BEFORE =
  /(?:[=!]== |\.startsWith\(|(?<!method: \S+,\s+)\bpath: |\b(?:createVaultResource|findWrite|rule|\w+Rules)\(|\.settle\(name, |\brequireSuccessStatus\(name, '\w+', )$/;

/** Code after the path of a policy rule: its capabilities. */
const NOT_A_CALL_AFTER = /^,\s+\[?'(?:create|read|update|delete|list)'/;

/** Other paths that are not calls, or that are sent deliberately without the table, by the name of their constant. */
const EXEMPT_CONSTANTS: Readonly<Record<string, string>> = {
  AMBIGUOUS_PATHS: 'probes that the proxy must reject',
  UNLISTED_PATHS: 'probes that the proxy must reject',
  RATE_LIMIT_EXEMPT_PATHS: 'a setting of rate limit quotas',
  ENDPOINT: 'a result of Peer.endpoint',
  ENDPOINTS: 'the results of Peer.endpoint',
  PEER_JOIN: 'classifies audit entries',
  POLICY_PATH_PREFIX: 'classifies setup resources',
  WRITTEN_ONCE: 'storage keys',
};

/** Files that describe requests and send none. */
const EXEMPT_FILES =
  /\/(?:separation\/access-analysis\/.*|allowlist\.ts|(?:resources|build-auth-roles-and-policies)\.ts|setup\/auth-roles\.ts)$/;

interface Literal {
  readonly start: number;
  readonly end: number;
  /** With `*` for each expression of a template. */
  readonly text: string;
}

function findLiterals(source: string): readonly Literal[] {
  const literals: Literal[] = [];
  const exempt: { readonly start: number; readonly end: number }[] = [];
  new Visitor({
    Literal: ({ start, end, value }) => {
      if (typeof value === 'string') literals.push({ start, end, text: value });
    },
    TemplateLiteral: ({ start, end, quasis }) => {
      literals.push({ start, end, text: quasis.map(({ value }) => value.raw).join('*') });
    },
    VariableDeclarator: ({ id, start, end }) => {
      if (id.type === 'Identifier' && Object.hasOwn(EXEMPT_CONSTANTS, id.name)) exempt.push({ start, end });
    },
  }).visit(parseSync('source.ts', source).program);
  return literals.filter(({ start }) => !exempt.some((range) => range.start <= start && start < range.end));
}

function findCallPaths(source: string): string[] {
  return findLiterals(source)
    .filter(({ text }) => BUILT_IN_PATH.test(text))
    .filter(
      ({ start, end }) =>
        !NOT_A_CALL_BEFORE.test(source.slice(Math.max(0, start - 80), start)) &&
        !NOT_A_CALL_AFTER.test(source.slice(end)),
    )
    .map(({ text }) => text);
}

describe('the table of endpoints', () => {
  it('has every call to sys/, auth/token/ and identity/', () => {
    const found = sources
      .filter((path) => !EXEMPT_FILES.test(path))
      .flatMap((path) => findCallPaths(readTracked(path)).map((text) => `${path}: ${text}`));
    expect(found).toEqual([]);
  });

  it('has no unused entry', () => {
    const callers = sources.map(readTracked).filter((source) => source.includes('api/node-vault-commands.ts'));
    // A name counts in a statement that resolves or selects a command, because some names are also common words.
    const statements = callers
      .flatMap((source) => source.split(';\n'))
      .filter((statement) => /apiCall\(|Path\(|command\b/.test(statement));
    const names = Object.keys({ ...NODE_VAULT_ENDPOINTS, ...ENDPOINTS_ADDED_TO_NODE_VAULT });
    expect(names.filter((name) => !statements.some((statement) => statement.includes(`'${name}'`)))).toEqual([]);
  });
});

describe('the search for call paths', () => {
  it.each([
    ["session.request('POST', 'sys/seal', {})", 'sys/seal'],
    ['session.read(`identity/entity/id/${id}`)', 'identity/entity/id/*'],
    ["const path = 'auth/token/create'", 'auth/token/create'],
    ["client.call({ method: 'GET', path: 'sys/health' })", 'sys/health'],
  ])('finds %s', (source, path) => {
    expect(findCallPaths(source)).toEqual([path]);
  });

  it.each([
    "path === 'sys/seal'",
    "rules.push(['sys/audit', 'read', 'sudo'])",
    "write({ path: 'sys/mounts/kv', data })",
  ])('ignores %s', (source) => {
    expect(findCallPaths(source)).toEqual([]);
  });
});
