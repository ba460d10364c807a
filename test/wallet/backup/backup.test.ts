import * as fc from 'fast-check';
import { generateKey } from 'openpgp';
import { beforeAll, describe, expect, it } from 'vitest';
import type { WalletBackupConfig } from '../../../src/config/wallet-backup.ts';
import { openPgp } from '../../../src/core/openpgp/keys.ts';
import { Secret } from '../../../src/core/secret.ts';
import { createShareBackup } from '../../../src/wallet/backup/create.ts';
import {
  createPassphrasePieceReceiver,
  encryptPassphrasePiece,
  verifyPassphrasePieceRequest,
} from '../../../src/wallet/backup/passphrase-piece-encryption.ts';
import {
  parseBackupManifest,
  getPassphrasePiecePath,
  BACKUP_SHARES_FILE,
  verifyBackupManifest,
} from '../../../src/wallet/backup/manifest.ts';
import { identifyPassphrasePieceOwner, decryptBackup } from '../../../src/wallet/backup/passphrase-pieces.ts';
import { checkBackupRestorable, restoreShare } from '../../../src/wallet/backup/restore.ts';
import { loadSharesAtNodeBoot } from '../../../src/wallet/shares/load-shares-at-boot.ts';
import { stripShareSalt } from '../../../src/wallet/shares/envelope.ts';
import { readCommittedShareEpoch } from '../../../src/wallet/shares/node-state.ts';
import { copyOf, Crash, makeWorld, shareOf } from '../shares/simulated-wallet.ts';

const NAMES = ['Ann', 'Bo Example', 'Çelik'];
const encode = (text: string): Uint8Array => new TextEncoder().encode(text);

async function setUp() {
  let writes = Infinity;
  const world = makeWorld(['north', 'south'], 2, () => (writes -= 1) < 0);
  const { wallet, north } = world;
  await world.move(1);
  const keys = await Promise.all(NAMES.map((name) => generateKey({ userIDs: [{ name }], format: 'object' })));
  const custodians = keys.map(({ publicKey }, at) => ({
    name: NAMES[at] ?? '',
    pgp: { file: at.toString(), fingerprint: publicKey.getFingerprint().toUpperCase() },
  }));
  const config: WalletBackupConfig = { threshold: 2, custodians, copies: [] };
  const readKey = (file: string) => Promise.resolve(keys[Number(file)]?.publicKey.write() ?? new Uint8Array());
  const backUp = async () => {
    const { current } = await readCommittedShareEpoch(wallet, north.over());
    const { signed, files } = await createShareBackup(wallet, north.over(), current, config, {
      openpgp: openPgp,
      readKey,
    });
    const file = (name: string): Uint8Array => files.get(name) ?? new Uint8Array();
    const pieces = await Promise.all(
      keys.map(({ privateKey }, at) =>
        openPgp.decryptWithKeyFile(file(getPassphrasePiecePath(NAMES[at] ?? '')), privateKey.write()),
      ),
    );
    const open = (given = pieces.slice(1)) => decryptBackup(openPgp, signed.manifest, file(BACKUP_SHARES_FILE), given);
    return { signed, manifest: signed.manifest, pieces, open };
  };
  const killAfter = (count: number): void => {
    writes = count;
  };
  return { ...world, killAfter, first: await backUp(), second: await backUp() };
}

let world: Awaited<ReturnType<typeof setUp>>;
beforeAll(async () => {
  world = await setUp();
});

const throws = (work: () => unknown, code: string): void => {
  expect(work).toThrow(expect.objectContaining({ code }));
};

describe('a backup', () => {
  it('opens with every pair of its pieces', async () => {
    const { pieces, open } = world.first;
    for (const without of pieces) {
      expect(stripShareSalt(await open(pieces.filter((one) => one !== without)))).toEqual(shareOf('north', 1));
    }
  });

  it('does not open with the pieces of another backup of the same share', async () => {
    await expect(world.first.open(world.second.pieces)).rejects.toMatchObject({ code: 'backup-invalid' });
  });

  it('is refused after any change to its manifest', () => {
    const { text, signature } = world.first.signed;
    expect(verifyBackupManifest(world.wallet, parseBackupManifest(text, signature)).epoch).toBe(1);
    fc.assert(
      fc.property(fc.nat(text.length - 1), fc.constantFrom('0', 'a', '"', ' ', ''), (at, character) => {
        fc.pre(text[at] !== character);
        const changed = `${text.slice(0, at)}${character}${text.slice(at + 1)}`;
        throws(() => verifyBackupManifest(world.wallet, parseBackupManifest(changed, signature)), 'backup-invalid');
      }),
      { numRuns: 200 },
    );
  });

  it("counts under a former key only up to that key's last epoch", () => {
    const { wallet, first } = world;
    const replaced = (lastEpoch: number) => ({
      ...wallet,
      nodes: new Map(wallet.nodes).set('north', makeWorld(['north']).wallet.nodes.get('north') ?? ''),
      formerKeys: [{ node: 'north', key: wallet.nodes.get('north') ?? '', lastEpoch }],
    });
    expect(verifyBackupManifest(replaced(1), first.signed).epoch).toBe(1);
    throws(() => verifyBackupManifest(replaced(0), first.signed), 'backup-invalid');
  });
});

describe('a piece', () => {
  it('is recognised in capitals, with spaces around it, and in UTF-16', () => {
    const line = world.first.pieces[1]?.exposeText() ?? '';
    const forms = [
      encode(line.toUpperCase()),
      encode(` ${line.trim()}\r\n\r\n`),
      Buffer.from(`\ufeff${line}`, 'utf16le'),
    ];
    for (const form of forms)
      expect(identifyPassphrasePieceOwner(world.first.manifest, new Secret(form)).custodian.name).toBe(NAMES[1]);
  });

  it('is named when it belongs to another custodian or another backup', () => {
    const { first, second } = world;
    throws(() => identifyPassphrasePieceOwner(first.manifest, first.pieces[0] as Secret, NAMES[1]), 'share-owner');
    throws(() => identifyPassphrasePieceOwner(first.manifest, second.pieces[0] as Secret), 'share-unknown');
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80 }), (bytes) => {
        throws(() => identifyPassphrasePieceOwner(first.manifest, new Secret(bytes)), 'share-invalid');
      }),
    );
  });

  it('reaches only the recipient that the node has signed for this backup', async () => {
    const { wallet, north, south, first, second } = world;
    const [own, other] = [
      await createPassphrasePieceReceiver(north.over(), first.signed),
      await createPassphrasePieceReceiver(south.over(), first.signed),
    ];
    verifyPassphrasePieceRequest(wallet, first.signed, own.request);
    for (const request of [other.request, { ...own.request, recipient: other.request.recipient }]) {
      throws(() => {
        verifyPassphrasePieceRequest(wallet, first.signed, request);
      }, 'invitation-invalid');
    }
    throws(() => {
      verifyPassphrasePieceRequest(wallet, second.signed, own.request);
    }, 'invitation-invalid');
    const piece = first.pieces[0] as Secret;
    const encrypted = await encryptPassphrasePiece(own.request, piece);
    expect((await own.open(encrypted)).equals(piece)).toBe(true);
    await expect(other.open(encrypted)).rejects.toMatchObject({ code: 'share-undecryptable' });
  });
});

describe('a restore', () => {
  const emptied = () => ({
    ...copyOf(world.north.disk),
    state: { committed: 0 },
    keys: new Map(),
    envelopes: [],
    statements: [],
  });

  it('needs neither a key nor a store, and can be repeated wherever it was killed', async () => {
    const { wallet, north, first, killAfter } = world;
    for (let writes = 0, wasKilled = true; wasKilled; writes += 1) {
      const node = north.over(emptied());
      expect(await checkBackupRestorable(wallet, node, first.signed)).toEqual({
        committed: 0,
        isInStore: false,
        isPresent: false,
      });
      killAfter(writes);
      const error = await restoreShare(wallet, node, first.manifest, await first.open()).catch(
        (thrown: unknown) => thrown,
      );
      killAfter(Infinity);
      wasKilled = error instanceof Crash;
      if (wasKilled) await restoreShare(wallet, node, first.manifest, await first.open());
      expect((await loadSharesAtNodeBoot(wallet, node)).shares).toMatchObject([
        { epoch: 1, share: shareOf('north', 1) },
      ]);
    }
  });

  it('is refused on another node, and for bytes that were not staged', async () => {
    const { wallet, north, south, first } = world;
    await expect(checkBackupRestorable(wallet, south.over(), first.signed)).rejects.toMatchObject({
      code: 'backup-invalid',
    });
    const disk = emptied();
    const other = (await first.open()).map((byte) => byte ^ 1);
    await expect(restoreShare(wallet, north.over(disk), first.manifest, other)).rejects.toMatchObject({
      code: 'share-invalid',
    });
    expect(disk).toEqual(emptied());
  });
});
