import type { KvV2Location } from '../../vault/kv/check-and-set.ts';

/** Location of the lock entry. The ceremony policy in ceremonies/init.yaml allows only this path. */
export const CEREMONY_LOCK_LOCATION: KvV2Location = { mount: 'quorate', path: 'ceremony-lock' };
