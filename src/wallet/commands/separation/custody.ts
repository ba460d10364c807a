import type { AccessKind, Proof, SmallestSet } from '../../separation/prove/findings.ts';

/** The wording about custodians that the table and the HTML page share. */

const ROLES: Readonly<Record<AccessKind, string>> = {
  login: 'read access to',
  seal: 'seal custodian of',
  backup: 'backup custodian of',
};

export function describeQuorum({ kind, threshold, names }: Proof['custodians'][number]): string {
  return `${threshold} of ${names.length} ${kind} custodians`;
}

export function describeSetSize({ size, exact }: SmallestSet): string {
  return exact ? String(size) : `${size} or fewer (too many combinations to check all)`;
}

export function describeSetMember({ who, ways }: SmallestSet['people'][number]): string {
  return `${who}: ${ways.map(({ node, kind }) => `${ROLES[kind]} ${node}`).join(', ')}`;
}
