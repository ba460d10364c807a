// Servers: openbao (the free edition of Vault has no HSM seals)
import { readFile } from 'node:fs/promises';
import { afterEach, beforeAll, expect, it } from 'vitest';
import type { KmsPluginClient } from '../../../src/hsm/kms/plugin-client.ts';
import type { InstalledPlugin } from '../../../src/hsm/kms/install.ts';
import type { BlobInfo } from '../../../src/hsm/kms/protobuf-messages.ts';
import {
  endPlugins,
  installed,
  launched,
  oneToken,
  sealTokens,
  severalTokens,
  type Stanza,
} from '../../support/kms.ts';
import { type Manner, otherToken } from '../../support/pkcs11-stub.ts';
import { softHsm, type SoftHsm, type SoftToken } from '../../support/softhsm.ts';

/* Tokens that do by their documentation what SoftHSM does not. */

const ROOT_KEY = new TextEncoder().encode('the root key, 32 bytes of it ...');
const RSA: Stanza = { key_label: 'pair', rsa_oaep_hash: 'sha1' };

let program: InstalledPlugin;
let hsm: SoftHsm;
let token: SoftToken;
let shim: Awaited<ReturnType<typeof otherToken>>;

beforeAll(async () => {
  program = await installed();
  hsm = await softHsm();
  token = (await sealTokens(hsm, 'hsm-a'))[0]!;
  await hsm.addKey(token, 'rsa:2048', 'pair', '02', '--sensitive');
  shim = await otherToken();
});

afterEach(endPlugins);

function withManner(manner: Manner, more: Stanza = {}): Promise<KmsPluginClient> {
  return launched(program, { ...hsm.env, ...shim.env(manner) }, oneToken(token, { lib: shim.path, ...more }));
}

/** The length of the IV that the token used. */
function ivLength({ wrappedKey }: BlobInfo): number {
  const { shares } = JSON.parse(new TextDecoder().decode(wrappedKey)) as { shares: { iv: string }[] };
  return Buffer.from(shares[0]?.iv ?? '', 'base64').length;
}

it.each([
  ['own-iv', 12],
  ['strict-iv', 12],
  ['appended-iv', 16],
] as const)('takes the IV that the HSM makes (%s), and opens that by another process', async (manner, bytes) => {
  const plugin = await withManner(manner);
  const blobs = [await plugin.encrypt(ROOT_KEY), await plugin.encrypt(ROOT_KEY)];
  expect(blobs.map(ivLength)).toEqual([bytes, bytes]);
  await plugin.stop();
  const plain = await launched(program, hsm.env, oneToken(token));
  const again = await withManner(manner);
  for (const blob of blobs) {
    expect(await again.decrypt(blob)).toEqual(ROOT_KEY);
    expect(await plain.decrypt(blob)).toEqual(ROOT_KEY);
  }
  // What was sealed before the HSM was set to FIPS mode stays readable too.
  expect(await again.decrypt(await plain.encrypt(ROOT_KEY))).toEqual(ROOT_KEY);
});

it('seals with an RSA pair whose token only decrypts, and opens what a token has encrypted', async () => {
  const onToken = await launched(program, hsm.env, oneToken(token, { ...RSA, disable_software_encryption: 'true' }));
  const old = await onToken.encrypt(ROOT_KEY);
  const plugin = await withManner('decrypts-only', RSA);
  expect(await plugin.decrypt(old)).toEqual(ROOT_KEY);
  expect(await onToken.decrypt(await plugin.encrypt(ROOT_KEY))).toEqual(ROOT_KEY);
  expect(await plugin.keyId()).toBe(old.keyId);
});

it('logs in to a token that hides its keys without saying so', async () => {
  const plugin = await withManner('shy');
  expect(await plugin.decrypt(await plugin.encrypt(ROOT_KEY))).toEqual(ROOT_KEY);
});

it('loads the libraries of two vendors into two processes', async () => {
  const tokens = [token, ...(await sealTokens(hsm, 'hsm-b'))];
  const stanza = severalTokens(tokens, 1, { token2_lib: shim.path });
  const plugin = await launched(program, { ...hsm.env, ...shim.env('own-iv') }, stanza);
  expect(await plugin.decrypt(await plugin.encrypt(ROOT_KEY))).toEqual(ROOT_KEY);
  const loaded = await readFile(`/proc/${String(plugin.pid)}/maps`, 'utf8');
  expect([loaded.includes('libsofthsm2'), loaded.includes(shim.path)]).toEqual([true, false]);
  expect(await plugin.stop()).toBe(true);
});
