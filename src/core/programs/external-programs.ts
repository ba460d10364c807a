import type { AgeCli } from './age.ts';
import type { ServerProgram } from './find-server-binary.ts';
import type { GpgCli } from './gpg.ts';
import type { Environment, SubprocessRunner } from './run.ts';
import type { SshKeygen } from './ssh-keygen.ts';

/** The other programs that quorate runs. */
export interface ExternalPrograms {
  readonly run: SubprocessRunner;
  readonly sshKeygen: SshKeygen;
  readonly gpg: GpgCli;
  readonly age: AgeCli;
  /**
   * Finds a server binary, for temporary clusters.
   * @throws QuorateError `program-missing`.
   */
  readonly findServer: (server: ServerProgram) => Promise<string>;
}

/** Loads the program adapters on demand. The programs inherit a few variables from `env`. */
export async function loadExternalPrograms(env: Environment): Promise<ExternalPrograms> {
  const [{ createSubprocessRunner }, { createSshKeygen }, { createGpgCli }, { createAgeCli }] = await Promise.all([
    import('./run.ts'),
    import('./ssh-keygen.ts'),
    import('./gpg.ts'),
    import('./age.ts'),
  ]);
  const run = createSubprocessRunner(env);
  return {
    run,
    sshKeygen: createSshKeygen(run),
    gpg: createGpgCli(run, env),
    age: createAgeCli(run),
    findServer: async (server) => (await import('./find-server-binary.ts')).findServerBinary(server, env),
  };
}
