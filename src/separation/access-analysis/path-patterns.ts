import { hasSegmentWildcard, matchesSegmentRule } from '../policy/acl.ts';

/** A name that nobody gave to anything: where a rule allows it, it allows any that no other rule speaks of. */
export const ANY_NAME_PLACEHOLDER = 'quorate-any-name';
/** What such a name can begin with, so that another rule does not speak of it. */
const PLACEHOLDER_PREFIXES = [
  '',
  ...[...'abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_'].map((one) => `${one}.`),
];
/** In no rule. */
const UNMATCHED_MARKER = '\u{10fffd}';

/** A kind of path: `auth/approle/role/` `{}` `/secret-id`. At most one name in it is open. */
export interface ApiPathPattern {
  readonly segments: readonly string[];
  /** Which segment is the open name; -1 for none. */
  readonly open: number;
  /** The name can be several segments; then it is the last. */
  readonly rest: boolean;
}

/** `auth/approle/role/{}/secret-id`, `sys/raw/{...}`. */
export function parseApiPathPattern(path: string): ApiPathPattern {
  const segments = path.split('/');
  const rest = segments.at(-1) === '{...}';
  return { segments, open: rest ? segments.length - 1 : segments.indexOf('{}'), rest };
}

/** The path of this kind with that name. */
export function fillApiPathPattern({ segments, open }: ApiPathPattern, name: string): string {
  return open < 0 ? segments.join('/') : segments.map((part, index) => (index === open ? name : part)).join('/');
}

/** The path of a rule, cut up once. */
export interface PolicyRulePath {
  readonly parts: readonly string[];
  readonly isPrefix: boolean;
  readonly wild: boolean;
}

export function parsePolicyRulePath(path: string): PolicyRulePath {
  const isPrefix = path.endsWith('*');
  return { parts: (isPrefix ? path.slice(0, -1) : path).split('/'), isPrefix, wild: hasSegmentWildcard(path) };
}

export function ruleCoversPath(rule: PolicyRulePath, path: string): boolean {
  if (rule.wild) return matchesSegmentRule(rule, path.split('/'));
  const text = rule.parts.join('/');
  return rule.isPrefix ? path.startsWith(text) : path === text;
}

/**
 * The most general name with which the rule speaks of a path of this kind: the one in the rule, or one that nobody has.
 * Undefined when it speaks of none; empty when the kind has no open name.
 */
export function findResourceNameMatchedByRule(
  { parts, isPrefix, wild }: PolicyRulePath,
  kind: ApiPathPattern,
): string | undefined {
  const { segments, open, rest } = kind;
  const last = parts.length - 1;
  if (
    isPrefix
      ? !rest && parts.length > segments.length
      : rest
        ? parts.length < segments.length
        : parts.length !== segments.length
  ) {
    return undefined;
  }
  let name = open < 0 ? '' : ANY_NAME_PLACEHOLDER;
  for (const [index, segment] of segments.entries()) {
    if (index > last) break;
    const part = parts[index] ?? '';
    const cut = isPrefix && index === last;
    if (index !== open) {
      const fits = part === segment || (wild && part === '+' && segment !== '') || (cut && segment.startsWith(part));
      if (!fits) return undefined;
      continue;
    }
    const own = (rest ? parts.slice(index) : [part])
      .map((one) => (wild && one === '+' ? ANY_NAME_PLACEHOLDER : one))
      .join('/');
    // Where the rule's text is cut off, anything may follow.
    name = isPrefix && (rest || cut) ? own + ANY_NAME_PLACEHOLDER : own;
  }
  return open >= 0 && name === '' ? undefined : name;
}

/**
 * A name for each way in which the rules together can treat a path of this kind: those in the rules, and for each
 * wildcard one that as few other rules as possible speak of.
 */
export function listResourceNamesMatchedByRules(
  rules: readonly PolicyRulePath[],
  kind: ApiPathPattern,
): readonly string[] {
  const own = rules.map((rule) => findResourceNameMatchedByRule(rule, kind)).filter((name) => name !== undefined);
  const speaking = rules.filter((rule) => findResourceNameMatchedByRule(rule, kind) !== undefined);
  return [...new Set(own)].flatMap((name) => {
    if (!name.endsWith(ANY_NAME_PLACEHOLDER)) return [name];
    const start = name.slice(0, -ANY_NAME_PLACEHOLDER.length);
    const count = (lead: string): number => {
      const path = fillApiPathPattern(kind, start + lead + ANY_NAME_PLACEHOLDER);
      return speaking.filter((rule) => ruleCoversPath(rule, path)).length;
    };
    const fewest = count(UNMATCHED_MARKER);
    return [
      start + (PLACEHOLDER_PREFIXES.find((lead) => count(lead) <= fewest) ?? UNMATCHED_MARKER) + ANY_NAME_PLACEHOLDER,
    ];
  });
}

/** A path with a name that nobody has, for people. */
export function formatPlaceholderPath(path: string): string {
  return path.replaceAll(new RegExp(`(?:\\w\\.|${UNMATCHED_MARKER})?${ANY_NAME_PLACEHOLDER}`, 'gu'), '…');
}
