import { join } from 'node:path';
import type { MigrateSealScript } from '../ceremony/kinds/migrate-seal/script.ts';
import { QuorateError } from '../core/errors.ts';
import { apiCall, writePath } from '../vault/api/node-vault-commands.ts';
import { getResponseSection } from '../vault/responses/parse.ts';
import {
  type ThrowawayClusterOptions,
  startThrowawayCluster,
  type ThrowawayCluster,
} from '../local-cluster/cluster.ts';
import { initialiseAndUnsealPeer } from '../local-cluster/init-single-server.ts';
import { connectPeer } from '../vault/cluster/connect-peer.ts';
import { writeNewFile } from '../core/files/files.ts';

/** An additional temporary server, whose transit engine replaces a script's HSM or key service. */
export interface TransitSealServer {
  readonly cluster: ThrowawayCluster;
  /** Returns the stanza of a transit seal, with its token. `disabled` marks the old seal of a migration. */
  stanza(key: 'old' | 'new', disabled?: boolean): string;
  /** The fields that make a migrate-seal script test the new seal. */
  readonly trial: Pick<MigrateSealScript, 'stanza' | 'try-seal'>;
}

const POLICY = 'path "transit/+/+" { capabilities = ["update"] }';

/**
 * Starts the server.
 * @throws QuorateError as `startThrowawayCluster`. No server is left after an error.
 */
export async function startTransitSealServer(
  options: Pick<ThrowawayClusterOptions, 'folder' | 'binary' | 'flavour'> & { readonly signal: AbortSignal },
): Promise<TransitSealServer> {
  const cluster = await startThrowawayCluster({ ...options, peers: 1, audit: false });
  const address = cluster.peers[0]?.address ?? '';
  const peer = connectPeer({ name: 'the key service', address, ca: cluster.caFile });
  try {
    const session = await initialiseAndUnsealPeer(peer, options.signal);
    await session.write(writePath('mount', { mount_point: 'transit' }), { type: 'transit' });
    for (const key of ['old', 'new']) await session.write(`transit/keys/${key}`, {});
    await session.write(writePath('writeAclPolicy', { name: 'seal' }), { policy: POLICY });
    const response = await session.request(...apiCall('tokenCreateOrphan'), { policies: ['seal'], period: '24h' });
    session.close();
    const token = getResponseSection(response, 'auth')['client_token'];
    if (typeof token !== 'string')
      throw new QuorateError('server-response', 'the server for the transit seal issued no token');
    const tokenFile = join(cluster.folder, 'seal.token');
    await writeNewFile(tokenFile, token);
    const renderStanza = (key: string, extraSettings: object = {}): string => {
      const settings = {
        address,
        tls_ca_cert: cluster.caFile,
        mount_path: 'transit/',
        key_name: key,
        ...extraSettings,
      };
      const lines = Object.entries(settings).map(([name, value]) => `  ${name} = ${JSON.stringify(value)}`);
      return ['seal "transit" {', ...lines, '}', ''].join('\n');
    };
    return {
      cluster,
      stanza: (key, disabled = false) => renderStanza(key, { token, disabled: String(disabled) }),
      trial: { 'stanza': renderStanza('new'), 'try-seal': { 'token-file': tokenFile, 'ca': cluster.caFile } },
    };
  } catch (error) {
    await cluster.stop();
    throw error;
  } finally {
    peer.close();
  }
}
