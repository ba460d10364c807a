// Servers: none
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { waitUntil } from '../support/wait.ts';
import { Job } from './runner.ts';
import { createQuorateFolder } from './stand-in.ts';

/** Starts a job whose quorate is a script, in which `hold NAME=VALUE...` runs the holder with these variables. */
async function startJob(script: string): Promise<{ readonly job: Job; readonly path: string }> {
  const path = await createQuorateFolder(
    `while [ "$1" != -- ]; do shift; done\nnode=$2 holder=$3\nhold() { env -i "$@" "$node" "$holder"; }\n${script}`,
  );
  return { job: new Job({ cwd: path, path }), path };
}

const INPUTS = { kv: 'secret/app' };

describe('the supervisor', () => {
  it('relays the masks of both streams before the export, and adds none', async () => {
    const { job } = await startJob(
      'echo ::add-mask::first-secret; seq -f ::add-mask::filler-%g 5000 >&2; echo ::add-mask::second-secret >&2\n' +
        'hold A=first-secret B=second-secret PORT=5432',
    );
    const { status, env, raw } = await job.use(INPUTS);
    expect([status, env]).toEqual([0, { A: 'first-secret', B: 'second-secret', PORT: '5432' }]);
    expect(raw.match(/^::add-mask::/gm)).toHaveLength(5002);
    expect(raw).toMatch(/\nExported until the job ends: A, B, PORT\n$/);
    expect((await job.run('echo $A $B $PORT')).log).toBe('*** *** 5432\n');
  });

  it('keeps later warnings for the post step, which fails if the revocation is not confirmed', async () => {
    const { job, path } = await startJob(
      '(until [ -e go ]; do sleep 0.1; done; echo cannot renew >&2; touch said) &\nhold A=1; echo lease is left >&2; exit 125',
    );
    expect((await job.use(INPUTS)).status).toBe(0);
    await job.run('touch go');
    await waitUntil('the warning is written', () => existsSync(join(path, 'said')));
    const [post] = await job.finish();
    expect(post?.status).toBe(125);
    expect(post?.log).toMatch(/^cannot renew\nlease is left\n::error::quorate could not confirm/);
  });

  it('stops a quorate that is still starting when the step is cancelled, and exports nothing', async () => {
    const { job, path } = await startJob(
      'trap "echo revoked >&2; exit 130" TERM; touch begun; while :; do sleep 0.1; done',
    );
    const cancel = waitUntil('quorate runs', () => existsSync(join(path, 'begun')));
    const { status, log, env } = await job.use(INPUTS, { cancel });
    expect([status, env]).toEqual([130, {}]);
    expect(log).toMatch(/^revoked\n::error::.*cancelled/);
    expect(await job.finish()).toMatchObject([{ status: 0, log: '' }]);
  });

  it('leaves out NODE_OPTIONS with a warning', async () => {
    const { job } = await startJob('hold A=1 NODE_OPTIONS=--no-warnings');
    const { status, log, env } = await job.use(INPUTS);
    expect([status, env]).toEqual([0, { A: '1' }]);
    expect(log).toMatch(/^::warning::.*NODE_OPTIONS/m);
  });

  it('stops quorate if a name cannot be exported', async () => {
    const { job } = await startJob('hold A=1 "B<<X=2"; echo revoked >&2');
    const { status, log, env } = await job.use(INPUTS);
    expect([status, env]).toEqual([1, {}]);
    expect(log).toMatch(/^revoked\n::error::a variable name/);
  });
});

describe('a run step that the runner had to kill', () => {
  it('has its post step wait until quorate has written the receipt', async () => {
    const path = await createQuorateFolder(
      [
        'for argument; do case $argument in --receipt=*) receipt=${argument#*=} ;; esac; done',
        'trap "" INT TERM; exec > "$receipt" 2>&-; touch begun',
        'until [ -e go ]; do sleep 0.1; done; sleep 2; echo \'{"proved": true}\'',
      ].join('\n'),
    );
    const job = new Job({ cwd: path, path });
    const cancel = waitUntil('quorate runs', () => existsSync(join(path, 'begun')));
    expect((await job.use({ ...INPUTS, run: 'true' }, { cancel })).status).toBeNull();
    await job.run('touch go');
    const [post] = await job.finish();
    expect([post?.status, post?.log]).toEqual([0, expect.stringMatching(/^quorate has cleaned up/)]);
  });
});
