import { expect, it } from 'vitest';
import { classifyKeyChange } from '../../../src/ceremony/snapshot/detect-share-rotation.ts';

type Keys = Parameters<typeof classifyKeyChange>[0];

const FIRST: Keys = {
  flavour: 'openbao',
  seal: 'transit',
  keyId: 'one',
  rotationNonce: '',
  sealKeyId: { rootKey: 'v1', recoveryKey: 'v1' },
};
const sealKeyId = { rootKey: 'v2', recoveryKey: 'v2' };
const SHAMIR = { seal: 'shamir', sealKeyId: { rootKey: '', recoveryKey: '' } };

it.each<[string, Partial<Keys>, Partial<Keys>, string]>([
  ['the same keys', {}, { keyId: 'one' }, 'none'],
  ['a new seal key', {}, { sealKeyId }, 'seal'],
  ['a migration to auto-unseal', SHAMIR, { seal: 'transit', sealKeyId }, 'seal'],
  ['new recovery shares', {}, {}, 'shares'],
  ['new recovery shares under a new seal key', {}, { sealKeyId: { rootKey: 'v1', recoveryKey: 'v2' } }, 'shares'],
  ['new recovery shares and a new root key', {}, { sealKeyId: { rootKey: 'v2', recoveryKey: 'v1' } }, 'shares'],
  ['new unseal shares', SHAMIR, {}, 'shares'],
  ['a new seal key on Vault', { flavour: 'vault' }, { sealKeyId }, 'none'],
  ['a new seal key and new shares on Vault', { flavour: 'vault' }, { sealKeyId, rotationNonce: 'new' }, 'shares'],
  ['a Vault that stores no nonce', { flavour: 'vault', rotationNonce: undefined }, {}, 'shares'],
])('classifies %s', (_name, common, change, expected) => {
  const before = { ...FIRST, ...common };
  expect(classifyKeyChange(before, { ...before, keyId: 'two', ...change })).toBe(expected);
});
