import type { Age } from './age.ts';
import type { ServerProgram } from './bao.ts';
import type { Gpg } from './gpg.ts';
import type { Environment, RunProgram } from './run.ts';
import type { SshKeygen } from './ssh-keygen.ts';

/** The other programs that quorate runs. */
export interface Programs {
  readonly run: RunProgram;
  readonly sshKeygen: SshKeygen;
  readonly gpg: Gpg;
  readonly age: Age;
  /** The program of a real server, for throwaway clusters. @throws QuorateError `program-missing`. */
  readonly findServer: (server: ServerProgram) => Promise<string>;
}

/** The adapters, loaded when a command first asks for them. `env` is what programs get their few variables from. */
export async function loadPrograms(env: Environment): Promise<Programs> {
  const [{ programRunner }, { sshKeygen }, { gpg }, { age }] = await Promise.all([
    import('./run.ts'),
    import('./ssh-keygen.ts'),
    import('./gpg.ts'),
    import('./age.ts'),
  ]);
  const run = programRunner(env);
  return {
    run,
    sshKeygen: sshKeygen(run),
    gpg: gpg(run, env),
    age: age(run),
    findServer: async (server) => (await import('./bao.ts')).findServer(server, env),
  };
}
