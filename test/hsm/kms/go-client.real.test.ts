// Servers: openbao (the free edition of Vault has no HSM seals)
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { temporaryFolder } from '../../support/cluster.ts';
import { goProgram, NO_GO } from '../../support/go.ts';
import { installed, oneToken, sealTokens } from '../../support/kms.ts';
import { softHsm } from '../../support/softhsm.ts';

/* OpenBao speaks to plugins by Go's gRPC, which pings, grants windows and gives calls up in its own way. */

it.skipIf(NO_GO !== undefined)('serves the gRPC of Go (skipped where there is no Go)', async () => {
  const program = await goProgram('client', await temporaryFolder());
  const [plugin, hsm] = [await installed(), await softHsm()];
  const [token] = await sealTokens(hsm, 'hsm-a');
  const { stdout } = await promisify(execFile)(program, [plugin.path, JSON.stringify(oneToken(token!))], {
    env: { ...process.env, ...hsm.env },
  });
  expect(JSON.parse(stdout)).toEqual({
    ...{ small: 0, many: 0, large: 0, afterwards: 0 },
    tooLarge: 'rpc error: code = ResourceExhausted desc = the message is too large',
    metadata: 'ok',
    unknownCall: 'rpc error: code = Unimplemented desc = function not implemented',
    ...{ finalized: 'ok', ended: true },
  });
});
