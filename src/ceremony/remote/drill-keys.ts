import type { PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';
import type { PreflightContext } from '../engine/ceremony-kind.ts';
import { type PreflightFinding, passedCheck, failedCheck } from '../preflight/findings.ts';
import { findCustodianTokenEncryptionKeys, ADD_PUBLIC_KEYS_HINT } from './custodian-token-encryption-keys.ts';

const DRILL_KEYS_CHECK_CODE = 'drill-keys';

/** Finds the public keys of the roster's holders, to which a remote drill encrypts its test shares. */
export async function findDrillKeys(run: PreflightContext): Promise<readonly PgpPublicKeyInfo[]> {
  return [...(await findCustodianTokenEncryptionKeys(run, [])).values()];
}

export function checkDrillKeys({ roster }: PreflightContext, keys: readonly PgpPublicKeyInfo[]): PreflightFinding {
  const threshold = roster?.threshold ?? 1;
  if (keys.length >= threshold)
    return passedCheck(DRILL_KEYS_CHECK_CODE, `a drill's test shares can be encrypted to ${keys.length} custodians`);
  return failedCheck(
    DRILL_KEYS_CHECK_CODE,
    `a remote drill needs the OpenPGP public keys of ${threshold} custodians, but only ${keys.length} were found, so overriding this check cannot help`,
    ADD_PUBLIC_KEYS_HINT,
  );
}
