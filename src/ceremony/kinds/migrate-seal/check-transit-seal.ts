import { randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import { findHclBlocks, parseHcl } from '../../../core/documents/hcl.ts';
import { rethrowUnexpected, QuorateError } from '../../../core/errors.ts';
import { readSecretFile } from '../../../core/files/files.ts';
import { connectPeer } from '../../../vault/cluster/connect-peer.ts';
import { isRecord } from '../../../vault/responses/field-reader.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../../preflight/findings.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { type MigrateSealScript, SHAMIR_SEAL_TYPE } from './script.ts';

/** Code of the preflight check of the new seal. */
export const NEW_SEAL_CHECK = 'new-seal';

const TRANSIT = 'transit';
const TIMEOUT_MS = 15_000;
const REQUIRED_SETTINGS = ['address', 'mount_path', 'key_name'];

/**
 * Returns the string settings of the script's transit stanza.
 * @throws QuorateError `document-invalid`.
 */
function transitSettings({ stanza = '' }: MigrateSealScript): ReadonlyMap<string, string> {
  const seal = findHclBlocks(parseHcl(stanza, 'stanza'), 'seal', 1).find(({ labels }) => labels[0] === TRANSIT);
  return new Map(
    seal?.body.entries.flatMap(({ keys: [key = ''], value }) => (typeof value === 'string' ? [[key, value]] : [])),
  );
}

/** Returns the reasons why `try-seal` cannot be used with this script. The stanza must be valid HCL. */
export function validateSealTestSettings(script: MigrateSealScript): readonly string[] {
  if (script['try-seal'] === undefined) return [];
  if (script.to !== TRANSIT)
    return ['try-seal: only a transit seal can be tested from this machine; remove this setting'];
  const settings = transitSettings(script);
  const missing = REQUIRED_SETTINGS.filter((key) => !settings.has(key));
  return missing.length === 0 ? [] : [`try-seal: to test the transit seal, the stanza must set ${missing.join(', ')}`];
}

/** Returns a warning that the new seal is untested, or undefined if it is Shamir or the script sets `try-seal`. */
export function formatUntestedSealWarning({ to, 'try-seal': testSettings }: MigrateSealScript): string | undefined {
  if (to === SHAMIR_SEAL_TYPE || testSettings !== undefined) return undefined;
  const advice =
    to === TRANSIT
      ? 'Add try-seal to the ceremony script to test the new seal first.'
      : 'Test the new seal on every server first; for an HSM, use quorate hsm doctor.';
  return `The new seal (${to}) is not tested from this machine. A seal that can encrypt but not decrypt locks the cluster at its next restart. ${advice}`;
}

/**
 * Encrypts and decrypts a random value with the new transit seal. Servers test only encryption: Vault 2.0.1 completes a
 * migration to a seal whose token cannot decrypt, and then no peer unseals after a restart.
 * @returns no findings if the script does not set `try-seal`.
 */
export async function checkTransitSeal(
  script: MigrateSealScript,
  { scriptFolder, signal }: Pick<CeremonyContext, 'scriptFolder' | 'signal'>,
): Promise<readonly PreflightFinding[]> {
  const testSettings = script['try-seal'];
  if (testSettings === undefined) return [];
  const settings = transitSettings(script);
  const [address = '', mount = '', key = ''] = REQUIRED_SETTINGS.map((name) => settings.get(name));
  const path = (action: string): string => `${mount.replace(/^\/+|\/+$/g, '')}/${action}/${key}`;
  let action = 'be reached';
  try {
    const service = connectPeer({
      name: 'the key service',
      address,
      timeout: TIMEOUT_MS,
      ...omitUndefined({
        ca: testSettings.ca === undefined ? undefined : resolve(scriptFolder, testSettings.ca),
        serverName: settings.get('tls_server_name'),
        namespace: settings.get('namespace'),
      }),
    });
    const token = await readSecretFile(resolve(scriptFolder, testSettings['token-file']), { form: 'word' });
    const session = service.session(token);
    token.wipe();
    try {
      const plaintext = randomBytes(32).toString('base64');
      action = 'encrypt';
      const ciphertext = await callTransit(session, path(action), { plaintext }, 'ciphertext', signal);
      action = 'decrypt';
      if ((await callTransit(session, path(action), { ciphertext }, 'plaintext', signal)) !== plaintext) {
        throw new QuorateError('server-response', 'the decrypted test value differs from the original');
      }
    } finally {
      session.close();
      service.close();
    }
  } catch (error) {
    rethrowUnexpected(error);
    const fix = `Check address and key_name in the seal stanza, and the try-seal setting. The seal's token needs update on ${path('encrypt')} and ${path('decrypt')}.`;
    return [failedCheck(NEW_SEAL_CHECK, `the new seal (transit) cannot ${action}: ${error.message}`, fix)];
  }
  return [
    passedCheck(NEW_SEAL_CHECK, `the new seal (transit, key ${key}) encrypts and decrypts, tested from this machine`),
  ];
}

async function callTransit(
  session: PeerSession,
  path: string,
  body: object,
  field: string,
  signal: AbortSignal,
): Promise<unknown> {
  const data = await session.write(path, body, { signal });
  return isRecord(data) ? data[field] : undefined;
}
