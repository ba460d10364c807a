import type { ServerProduct } from '../../vault/cluster/server-product.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { type ResourceChange, diffResources } from '../../vault/setup/diff.ts';
import type { LoadedAccessSetupFile } from '../setup-file-schema.ts';
import { planTransitKey } from './transit-key.ts';
import { buildPkiResources, buildMountResource, buildSshRoleResources } from './build-mounts-and-roles.ts';
import { planSshCa } from './ssh-ca.ts';
import { planPkiCa } from './pki-ca.ts';

interface EngineOptions {
  readonly flavour: ServerProduct;
  /** Called with an SSH CA's public key after the CA is created. */
  readonly tell: (mount: string, publicKey: string) => void;
  readonly signal: AbortSignal;
}

interface EngineChanges {
  /** The changes in the order in which they are applied. */
  readonly changes: readonly ResourceChange[];
  /** Manual steps required before all engines can issue certificates. */
  readonly waiting: readonly string[];
}

/**
 * Plans the changes to a setup file's secrets engines.
 * @throws as `diffResources` and `planPkiCa`.
 */
export async function planSecretsEngineChanges(
  session: PeerSession,
  { setup, file }: LoadedAccessSetupFile,
  { flavour, tell, signal }: EngineOptions,
): Promise<EngineChanges> {
  const changes: ResourceChange[] = [];
  const waiting: string[] = [];
  for (const engine of setup.certificates) {
    changes.push(...(await diffResources(session, [buildMountResource(engine, 'pki')], signal)));
    const caPlan = await planPkiCa(session, engine, file, signal);
    changes.push(...caPlan.changes);
    if (caPlan.waiting !== undefined) waiting.push(caPlan.waiting);
    changes.push(...(await diffResources(session, buildPkiResources(engine, flavour), signal)));
  }
  for (const engine of setup.ssh) {
    const { mount } = engine;
    changes.push(...(await diffResources(session, [buildMountResource(engine, 'ssh')], signal)));
    const onCaCreated = (publicKey: string): void => {
      tell(mount, publicKey);
    };
    changes.push(await planSshCa(session, { mount, flavour, tell: onCaCreated }, signal));
    changes.push(...(await diffResources(session, buildSshRoleResources(engine), signal)));
  }
  const keys = setup['encryption-keys'];
  const mounts = [...new Set(keys.map(({ mount }) => mount))].map((mount) => buildMountResource({ mount }, 'transit'));
  changes.push(...(await diffResources(session, mounts, signal)));
  for (const key of keys) changes.push(await planTransitKey(session, key, signal));
  return { changes, waiting };
}
