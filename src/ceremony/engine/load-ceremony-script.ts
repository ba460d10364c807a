import type { Departure } from '../../config/readiness.ts';
import type { CeremonyKind } from './ceremony-kind.ts';
import { loadPgpKeys, type PgpKeyReference, type PgpKeysByOwner } from '../shares/pgp-keys.ts';
import { loadCeremonyKind } from './ceremony-kind-registry.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import {
  type BaseCeremonyScript,
  type Custodian,
  listCeremonyScriptCustodians,
} from '../../ceremony-protocol/scripts/common-fields.ts';
import type { CeremonyDependencies } from './ceremony-dependencies.ts';
import { failedCheck, type PreflightFinding } from '../preflight/findings.ts';
import { readScriptKind, parseScript } from '../../ceremony-protocol/scripts/parse-script.ts';

/** A parsed and validated script, with the kind that runs it. */
export interface LoadedCeremonyScript {
  readonly kind: CeremonyKind;
  readonly script: BaseCeremonyScript;
  /** The file's exact text, as the reviewers approved it. */
  readonly text: string;
}

/**
 * Parses a script and validates it against its kind's schema and rules.
 * @throws QuorateError `document-invalid` listing every error; `usage` for an unknown kind.
 */
export async function loadCeremonyScript(text: string, file: string): Promise<LoadedCeremonyScript> {
  const kind = await loadCeremonyKind(readScriptKind(text, file));
  const script = parseScript(kind, text, file, (parsed) => {
    const steps = new Set(kind.steps(parsed, new Map()).map((step) => step.id));
    return parsed.people
      .filter(({ before }) => !steps.has(before))
      .map(({ before }) => `people: unknown step ${before}; the steps are ${[...steps].join(', ')}`);
  });
  return { kind, script, text };
}

/**
 * Loads and checks the OpenPGP keys that the script names, relative to `folder`, and checks for SSH key placeholders.
 */
export async function checkCeremonyScriptPublicKeys(
  script: BaseCeremonyScript,
  folder: string,
  tools: CeremonyDependencies,
  minimumValidityDays: number,
  departures: readonly Departure[] = [],
): Promise<{ readonly keys: PgpKeysByOwner; readonly findings: readonly PreflightFinding[] }> {
  const references: PgpKeyReference[] = listCeremonyScriptCustodians(script).flatMap(({ name, pgp }) =>
    pgp === undefined ? [] : [{ holder: name, pgp }],
  );
  const root = (script as { 'root-token'?: { pgp: PgpKeyReference['pgp'] } })['root-token'];
  if (root !== undefined) references.push({ holder: 'root token', pgp: root.pgp });
  const { keys, findings } = await loadPgpKeys(references, folder, tools, minimumValidityDays);
  return {
    keys,
    findings: [...findings, ...checkNoPlaceholderSshKeys(script), ...checkNoExposedKeys(references, departures)],
  };
}

function checkNoExposedKeys(
  references: readonly PgpKeyReference[],
  departures: readonly Departure[],
): PreflightFinding[] {
  return references
    .filter(({ pgp }) => departures.some(({ keys }) => keys.includes(pgp.fingerprint)))
    .map(({ holder }) =>
      failedCheck(
        'exposed-key',
        `the OpenPGP key for ${holder} is exposed, according to readiness.departures in quorate.yaml`,
        'Remove this person from the script, or use a new key of theirs from quorate custodian init.',
      ),
    );
}

/** The placeholder that `ceremony new` writes for an SSH key fingerprint. */
const PLACEHOLDER_SSH_FINGERPRINT = /^SHA256:A{40}/;

/**
 * Checks for leftover placeholder fingerprints, which would otherwise only be noticed at signing, after the ceremony.
 */
export function checkNoPlaceholderSshKeys(script: BaseCeremonyScript): PreflightFinding[] {
  const people = [script.administrator, ...listCeremonyScriptCustodians(script), ...script.witnesses];
  const names = people.flatMap((one) =>
    one?.ssh !== undefined && PLACEHOLDER_SSH_FINGERPRINT.test(one.ssh.fingerprint) ? [one.name] : [],
  );
  return names.length === 0
    ? []
    : [
        failedCheck(
          'ssh-key',
          `the SSH key fingerprint of ${names.join(', ')} is still the template's placeholder`,
          'Replace the placeholder with the fingerprint from `ssh-keygen -lf` for their public key, or remove `ssh`.',
        ),
      ];
}

/**
 * Returns the script with its custodians' missing SSH keys filled in from the roster: a custodian who receives a new
 * share keeps their signing key.
 */
export function addRosterSshKeys<S extends object>(script: S, roster: Roster | undefined): S {
  const custodians = listCeremonyScriptCustodians(script);
  if (custodians.length === 0 || roster === undefined) return script;
  const sshKeysByHolder = new Map(roster.shares.map(({ holder, ssh }) => [holder, ssh]));
  return {
    ...script,
    custodians: custodians.map((one): Custodian => {
      const fingerprint = sshKeysByHolder.get(one.name);
      return one.ssh !== undefined || fingerprint === undefined ? one : { ...one, ssh: { fingerprint } };
    }),
  };
}
