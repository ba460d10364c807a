import { describe, expect, it } from 'vitest';
import { hasUniqueMpcNodeNames, resolveMpcNodeAuth } from '../../src/config/wallets.ts';

const role = { 'method': 'approle', 'ttl': '10m', 'secret-id-uses': 1, 'secret-id-ttl': '24h' } as const;

describe('resolveMpcNodeAuth', () => {
  it('is by the method, under the names that it has where nothing else is said', () => {
    expect(resolveMpcNodeAuth('treasury', 'north', { role })).toEqual({
      method: 'approle',
      mount: 'approle',
      role: 'treasury-north',
    });
  });

  it('takes mount and role from the role, then from the auth', () => {
    const auth = { method: 'jwt', mount: 'gitlab', role: 'nodes' };
    expect(resolveMpcNodeAuth('treasury', 'north', { auth })).toEqual(auth);
    const given = { method: 'jwt', mount: 'github', ttl: '10m', audience: 'a', subject: 's' } as const;
    const whole = { ...given, 'user-claim': 'sub', 'claims': {} } as const;
    expect(resolveMpcNodeAuth('treasury', 'north', { auth, role: whole })).toEqual({ ...auth, mount: 'github' });
    expect(resolveMpcNodeAuth('treasury', 'north', { auth, role: { ...whole, name: 'one' } })?.role).toBe('one');
  });

  it('takes nothing from an auth of another method', () => {
    const auth = { method: 'cert', mount: 'certificates', role: 'nodes' };
    expect(resolveMpcNodeAuth('treasury', 'north', { auth, role })?.mount).toBe('approle');
    expect(resolveMpcNodeAuth('treasury', 'north', { auth, role })?.role).toBe('treasury-north');
  });

  it('is unknown without either', () => {
    expect(resolveMpcNodeAuth('treasury', 'north', {})).toBeUndefined();
  });
});

describe('hasUniqueMpcNodeNames', () => {
  const named = (wallets: Readonly<Record<string, readonly string[]>>): boolean =>
    hasUniqueMpcNodeNames(
      Object.fromEntries(
        Object.entries(wallets).map(([name, nodes]) => [
          name,
          { nodes: Object.fromEntries(nodes.map((node) => [node, {}])) },
        ]),
      ),
    );

  it('sees what a dash hides', () => {
    expect(named({ 'payments': ['eu-hot', 'us'], 'payments-us': ['hot', 'eu'] })).toBe(true);
    expect(named({ 'payments': ['eu-hot', 'us'], 'payments-eu': ['hot', 'us'] })).toBe(false);
    expect(named({ treasury: ['north', 'north-operator'] })).toBe(false);
  });
});
