import type { CustomAlertRule, AuditWatchConfig, AlertSuppressionRule } from '../config/audit-watch.ts';

/** The built-in rules whose alerts are about one request, and so have a path, an operation and a result. */
const REQUEST_RULES = [
  ...['root-token', 'quorum-operation', 'privileged-path', 'key-material', 'configuration', 'foreign-share'],
  ...['several-shares', 'new-network', 'outside-network', 'guessing'],
];
export const BUILT_IN_WATCH_RULES: readonly string[] = [
  ...REQUEST_RULES,
  ...['spike', 'expiring-key', 'sealed', 'unsealed', 'unreachable', 'no-leader'],
  ...['audit-log-missing', 'audit-silent', 'audit-gap'],
];

const NEVER_LOGGED: readonly (readonly [path: RegExp, reason: string])[] = [
  [/^(?:https?:\/\/[^/]+)?\/?v1\//, 'paths in audit logs have no host and no v1/ prefix'],
  [/\?/, 'paths in audit logs have no query string'],
  [/\/\//, 'the path has an empty segment'],
  [/\{\{/, 'policy templates are not expanded here; use +'],
  [/\{[^/]*,[^/]*\}/, 'braces in a path are not expanded; list each path'],
  [/\/data\/$/, 'paths match exactly; add * to match a prefix'],
  [
    /^\/?sys\/(?:health|seal-status|leader|init|unseal)$/,
    'the servers do not write requests for this path to the audit log',
  ],
];

function findPathProblem(path: string, operations: readonly string[] | undefined): string | undefined {
  const isListOnly = operations?.every((one) => one === 'list') ?? false;
  if (isListOnly && !/[/*]$/.test(path)) return 'the path of a list request ends with a slash';
  if (isListOnly && /^[^/]+\/data\//.test(path)) return 'KV secrets are listed under metadata/';
  if (path.endsWith('/') && operations?.includes('list') === false)
    return 'paths match exactly; add * to match a prefix';
  return NEVER_LOGGED.find(([pattern]) => pattern.test(path))?.[1];
}

const findPathProblems = (paths: readonly string[] = [], operations?: readonly string[]): string[] =>
  paths.flatMap((path) => {
    const problem = findPathProblem(path, operations);
    return problem === undefined ? [] : [`can never match ${path}: ${problem}`];
  });

/**
 * Describes the paths in users' rules that no request can match. They do not invalidate the file, because earlier
 * versions accepted them.
 */
export const findAlertRulesThatNeverMatch = (rules: readonly CustomAlertRule[]): string[] =>
  rules.flatMap(({ name, paths, operations }) =>
    findPathProblems(paths, operations).map((problem) => `the rule ${name} ${problem}`),
  );

/** Describes the exceptions that cannot match an alert. */
export function findAlertExceptionsThatNeverMatch({
  exceptions,
  rules,
}: Pick<AuditWatchConfig, 'exceptions' | 'rules'>): string[] {
  const customRules = rules.map(({ name }) => name);
  return exceptions.flatMap((exception, index) =>
    findExceptionProblems(exception, customRules).map(
      (problem) => `exception ${index + 1} (${exception.reason}) ${problem}`,
    ),
  );
}

function findExceptionProblems(exception: AlertSuppressionRule, customRules: readonly string[]): string[] {
  const { rules, path, operation, refused, since, until } = exception;
  const knownRules = [...BUILT_IN_WATCH_RULES, ...customRules];
  const hasRequestField = [path, operation, refused].some((field) => field !== undefined);
  const ruleProblems = rules.flatMap((rule) => {
    if (!knownRules.includes(rule)) return [`names the unknown rule ${rule}. The rules are: ${knownRules.join(', ')}`];
    const hasRequest = REQUEST_RULES.includes(rule) || customRules.includes(rule);
    return hasRequestField && !hasRequest
      ? [`can never match an alert of the rule ${rule}, whose alerts have no path, operation or result`]
      : [];
  });
  const isEmpty = since !== undefined && Date.parse(since) >= Date.parse(until);
  return [
    ...ruleProblems,
    ...findPathProblems(path, operation),
    ...(isEmpty ? ['has an until time that is not after its since time'] : []),
  ];
}
