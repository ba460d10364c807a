import type { NamespacedPolicyRule } from './acl.ts';
import { CAPABILITY_BITS } from './parse.ts';

/** Who a policy's templates are filled in for. */
export interface PolicyTemplateEntity {
  readonly id: string;
  readonly name: string;
  readonly metadata: Readonly<Record<string, string>>;
  readonly aliases: readonly {
    readonly id: string;
    readonly name: string;
    readonly mountAccessor: string;
    readonly metadata: Readonly<Record<string, string>>;
    readonly customMetadata: Readonly<Record<string, string>>;
    /** The name is not known, and can be any text; so can metadata that are not here. */
    readonly anyName?: true;
    readonly anyMetadata?: true;
  }[];
  readonly groups: readonly {
    readonly id: string;
    readonly name: string;
    /** `team/a/`, empty for the root. */
    readonly namespace: string;
    readonly metadata: Readonly<Record<string, string>>;
  }[];
}

/** What the server lets values of an entity bring into a path. */
export interface PolicyTemplateOptions {
  readonly slashes: boolean;
  readonly wildcards: boolean;
}

export function isTemplatedPath(path: string): boolean {
  return path.includes('{{');
}

/** A value that can be any text; no path has this character. */
const ANY_VALUE_MARKER = '\u{10fffc}';

/**
 * The rule for one entity, as OpenBao 2.7 fills it in (sdk/helper/identitytpl, mode ACL): undefined where a value is
 * missing or not let in, for then the rule is not there.
 */
export function renderRuleTemplate(
  rule: NamespacedPolicyRule,
  entity: PolicyTemplateEntity | undefined,
  allow: PolicyTemplateOptions,
): NamespacedPolicyRule | undefined {
  if (!isTemplatedPath(rule.path)) return rule;
  // What the clock brings in cannot be known beforehand.
  if (/\{\{\s*time\./.test(rule.path)) return renderTemplatedRuleWithWildcards(rule);
  const [start = '', ...pieces] = rule.path.split('{{');
  let path = start;
  for (const piece of pieces) {
    const [inner = '', rest, ...more] = piece.split('}}');
    if (rest === undefined || more.length > 0) return undefined;
    const value = resolveSelector(inner.trim(), entity, rule.namespace);
    if (value === undefined || value === '') return undefined;
    if ((!allow.slashes && value.includes('/')) || (!allow.wildcards && /[*+]/.test(value))) return undefined;
    path += value + rest;
  }
  return withAnything({ ...rule, path: path.startsWith('/') ? path.slice(1) : path }, allow);
}

/** Any text for what can be any: a segment, or more where slashes are let in. Who can be called anything gets around a `deny`. */
function withAnything(rule: NamespacedPolicyRule, allow: PolicyTemplateOptions): NamespacedPolicyRule | undefined {
  const at = rule.path.indexOf(ANY_VALUE_MARKER);
  if (at < 0) return rule;
  if ((rule.bits & CAPABILITY_BITS.deny) !== 0) return undefined;
  const segments = rule.path.split('/');
  const whole = segments.every((segment) => segment === ANY_VALUE_MARKER || !segment.includes(ANY_VALUE_MARKER));
  if (!whole || allow.slashes) return { ...rule, path: `${rule.path.slice(0, at)}*` };
  return { ...rule, path: segments.map((segment) => (segment === ANY_VALUE_MARKER ? '+' : segment)).join('/') };
}

/** The rule for somebody who is not known: what is filled in can be any text. */
export function renderTemplatedRuleWithWildcards(rule: NamespacedPolicyRule): NamespacedPolicyRule {
  if (!isTemplatedPath(rule.path)) return rule;
  return { ...rule, path: rule.path.slice(0, rule.path.indexOf('{{')) + '*' };
}

/** A whole segment of a path, or a part of one, that an entity's name or metadata fills. */
const ENTITY_VALUE_PATTERN = /\{\{\s*identity\.entity\.(?:name|metadata\.[^}]*)\s*\}\}/;
const ENTITY_SEGMENT_PATTERN = new RegExp(`(?<=^|/)${ENTITY_VALUE_PATTERN.source}(?=/|$)`, 'g');

/**
 * The rule for somebody who gives their entity whatever name and metadata they like: `+` in place of these, or any text
 * where they are a part of a segment. They get around such a rule that denies: undefined.
 */
export function renderTemplatedRuleForSelfEditingEntity(rule: NamespacedPolicyRule): NamespacedPolicyRule | undefined {
  if (!ENTITY_VALUE_PATTERN.test(rule.path)) return rule;
  if ((rule.bits & CAPABILITY_BITS.deny) !== 0) return undefined;
  const path = rule.path.replace(ENTITY_SEGMENT_PATTERN, '+');
  return ENTITY_VALUE_PATTERN.test(path) ? renderTemplatedRuleWithWildcards(rule) : { ...rule, path };
}

function resolveSelector(
  selector: string,
  entity: PolicyTemplateEntity | undefined,
  namespace: string,
): string | undefined {
  if (entity === undefined) return undefined;
  const own = after(selector, 'identity.entity.');
  if (own !== undefined) return resolveEntitySelector(own, entity);
  const group = after(selector, 'identity.groups.');
  return group === undefined ? undefined : resolveGroupSelector(group, entity, namespace);
}

function resolveEntitySelector(selector: string, entity: PolicyTemplateEntity): string | undefined {
  if (selector === 'id') return entity.id;
  if (selector === 'name') return entity.name;
  const key = after(selector, 'metadata.');
  if (key !== undefined) return own(entity.metadata, key);
  const [accessor = '', what = ''] = cut(after(selector, 'aliases.') ?? '');
  const alias = entity.aliases.find(({ mountAccessor }) => mountAccessor === accessor);
  if (alias === undefined) return undefined;
  if (what === 'id') return alias.id;
  if (what === 'name') return alias.anyName === true ? ANY_VALUE_MARKER : alias.name;
  const custom = after(what, 'custom_metadata.');
  if (custom !== undefined) return own(alias.customMetadata, custom);
  const metadata = after(what, 'metadata.');
  if (metadata === undefined) return undefined;
  return own(alias.metadata, metadata) ?? (alias.anyMetadata === true ? ANY_VALUE_MARKER : undefined);
}

function resolveGroupSelector(selector: string, entity: PolicyTemplateEntity, namespace: string): string | undefined {
  const [by = '', rest = ''] = cut(selector);
  const [which = '', what = ''] = cut(rest);
  const group = entity.groups.find((one) =>
    by === 'ids' ? one.id === which : by === 'names' && one.name === which && one.namespace === namespace,
  );
  if (group === undefined) return undefined;
  if (what === 'id') return group.id;
  if (what === 'name') return group.name;
  const key = after(what, 'metadata.');
  return key === undefined ? undefined : own(group.metadata, key);
}

function own(record: Readonly<Record<string, string>>, key: string): string | undefined {
  return Object.hasOwn(record, key) ? record[key] : undefined;
}

function after(text: string, start: string): string | undefined {
  return text.startsWith(start) ? text.slice(start.length) : undefined;
}

/** At the first dot. */
function cut(text: string): readonly [string, string] | readonly [] {
  const at = text.indexOf('.');
  return at < 0 ? [] : [text.slice(0, at), text.slice(at + 1)];
}
