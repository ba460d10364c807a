import type { ServerProduct } from '../../src/vault/cluster/server-product.ts';
import { FLAVOUR } from './server.ts';

/** Of people that tests make. */
export const PASSWORD = 'correct-horse-battery';

/**
 * How a server is given it. OpenBao takes a hash, here of the lowest cost: its own takes a tenth of a second to make, and
 * as long at each login.
 */
export const passwordFor = (flavour: ServerProduct = FLAVOUR): Readonly<Record<string, string>> =>
  flavour === 'openbao'
    ? { password_hash: '$2b$05$quorate.quorate.quoraeidnVXo.u6y.zDO/Z27M5h8lV5b6RY4m' }
    : { password: PASSWORD };
