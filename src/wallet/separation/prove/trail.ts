import type { PlacedRule } from '../policy/acl.ts';
import type { Credential } from './world.ts';

/** One step of the chain that leads to a share. */
export interface Step {
  /** `writes sys/policies/acl/node-1`. */
  readonly text: string;
  /** The rule that allows the step; none for a root token. */
  readonly rule?: PlacedRule;
}

/** A credential, and the steps that obtain it. */
export interface Open {
  readonly credential: Credential;
  readonly trail: readonly Step[];
}

/** Appends the second chain to the first, without repeating their common start. */
export function joinTrails(one: readonly Step[], other: readonly Step[]): readonly Step[] {
  const same = other.findIndex((step, index) => step !== one[index]);
  return same < 0 ? one : [...one, ...other.slice(same)];
}
