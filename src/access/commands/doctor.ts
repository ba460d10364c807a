import { resolve } from 'node:path';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { renderFindings } from '../../cli/render-findings.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import { EXIT, QuorateError } from '../../core/errors.ts';
import { type Finding, hasErrorFinding, toFindingJson } from '../../core/diagnostic-finding.ts';
import { getAuthRolePath } from '../../vault/setup/auth-roles.ts';
import { checkPkiRole } from '../doctor/certificate.ts';
import { checkTransitKey } from '../doctor/transit-key.ts';
import { parseTestLoginOptions } from '../doctor/test-login-option.ts';
import { checkAuthRole } from '../doctor/auth-role.ts';
import type { AuthRoleDiagnosticsRequest, RoleUnderTest } from '../doctor/run-role-check.ts';
import { checkSshRole } from '../doctor/ssh.ts';
import { transitKeyPath } from '../engines/transit-key.ts';
import { type AccessSetupFile, loadAccessSetupFile } from '../setup-file-schema.ts';

interface RoleFindings {
  readonly role: string;
  readonly path: string;
  readonly findings: readonly Finding[];
}

/**
 * `quorate access doctor FILE [ROLE...]`: tests each role's credentials from issue to revocation; exits 5 on a problem.
 */
export const command = defineCommand({
  arguments: [
    { name: 'FILE', description: 'the setup file that defines the roles' },
    { name: 'ROLE', optional: true, variadic: true, description: 'check only these roles (default: all in the file)' },
  ],
  options: {
    try: {
      value: 'METHOD,...',
      repeat: true,
      description:
        'test a role that has no quorate-issued keys with this client certificate or JWT, e.g. cert,role=billing,certificate=FILE,key=FILE',
    },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate access doctor build.yaml',
      text: 'issues, tests and revokes a credential for each role; exit 5 on a problem',
    },
    { command: 'quorate access doctor build.yaml ci web', text: 'checks only the roles ci and web' },
  ],
  async run(context, values, [file = '', ...roleNames]) {
    const loaded = await loadAccessSetupFile(resolve(context.cwd, file));
    const { signal, output } = context;
    checkNames(loaded.setup, roleNames);
    const testLogins = parseTestLoginOptions(values.try ?? [], loaded.setup, context);
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const { flavour } = await session.peer.sealStatus({ signal });
    const { run } = await context.programs();
    const rolesUnderTest = listRolesUnderTest({ session, loaded, flavour, run, testLogins, signal });
    const results: RoleFindings[] = [];
    for (const { name, path, check } of rolesUnderTest.filter(
      (one) => roleNames.length === 0 || roleNames.includes(one.name),
    )) {
      const findings = await output.progress(`checking ${path}`, check);
      if (signal.aborted) throw createInterruptedError(findings);
      results.push({ role: name, path, findings });
    }
    const hasErrors = results.some(({ findings }) => hasErrorFinding(findings));
    const { paint } = output;
    output.result({ roles: results.map((role) => ({ ...role, findings: role.findings.map(toFindingJson) })) }, () => [
      ...results.flatMap(({ path, findings }) => [paint.strong(path), ...renderFindings(findings, paint), '']),
      ...results
        .filter(({ findings }) => hasErrorFinding(findings))
        .map(({ role, path }) => paint.bad(`${role} (${path}) has problems.`)),
      ...(hasErrors ? [] : [paint.good('All roles passed the checks.')]),
    ]);
    return hasErrors ? EXIT.unverified : EXIT.done;
  },
});

function listRolesUnderTest(request: AuthRoleDiagnosticsRequest): readonly RoleUnderTest[] {
  const { roles, certificates, ssh, 'encryption-keys': keys } = request.loaded.setup;
  return [
    ...roles.map((role) => ({
      name: role.name,
      path: getAuthRolePath(role),
      check: () => checkAuthRole(request, role),
    })),
    ...certificates.flatMap((engine) =>
      engine.roles.map((role) => ({
        name: role.name,
        path: `${engine.mount}/roles/${role.name}`,
        check: () => checkPkiRole(request, engine, role),
      })),
    ),
    ...ssh.flatMap((engine) =>
      engine.roles.map((role) => ({
        name: role.name,
        path: `${engine.mount}/roles/${role.name}`,
        check: () => checkSshRole(request, engine, role),
      })),
    ),
    ...keys.map((key) => ({
      name: key.name,
      path: transitKeyPath(key),
      check: () => checkTransitKey(request, key),
    })),
  ];
}

/** @throws QuorateError `usage`. */
function checkNames(
  { roles, certificates, ssh, 'encryption-keys': keys }: AccessSetupFile,
  roleNames: readonly string[],
): void {
  const names = [roles, keys, ...[...certificates, ...ssh].map((engine) => engine.roles)].flatMap((group) =>
    group.map(({ name }) => name),
  );
  if (roleNames.every((one) => names.includes(one))) return;
  throw new QuorateError('usage', 'not all of the requested roles are in the setup file', {
    hint: `Choose from: ${[...new Set(names)].join(', ')}.`,
  });
}

/** Builds the error for an interrupted run, naming any test credentials that cleanup failed to revoke. */
function createInterruptedError(findings: readonly Finding[]): QuorateError {
  const cleanupErrors = findings.filter(({ code, severity }) => code === 'end' && severity === 'error');
  if (cleanupErrors.length === 0)
    return new QuorateError('cancelled', 'interrupted; no test credential is still valid');
  return new QuorateError('lease-unrevoked', `interrupted: ${cleanupErrors.map(({ message }) => message).join('; ')}`, {
    hint: cleanupErrors
      .map(({ fix }) => fix ?? '')
      .join(' ')
      .trim(),
  });
}
