import { expect, it } from 'vitest';
import { computeExpectedCapabilities } from '../../../src/access/doctor/capabilities.ts';

it('asks for a path that each rule decides, and for none where others may', () => {
  const rights = computeExpectedCapabilities({
    'kv/data/*': ['read'],
    'kv/data/app/*': ['update', 'create', 'create'],
    'kv/data/app/key': ['read', 'deny'],
    'kv/data/team-*': ['list'],
    'pki/+/web': ['update'],
    'pki/issue/*': ['read'],
    'pki/sign/web': ['read'],
    'pki/sign/+': ['read'],
    'pki/*': ['list'],
    'kv/data/{{identity.entity.id}}/x': ['read'],
  });
  expect(Object.fromEntries(rights)).toEqual({
    'kv/data/quorate-doctor': ['read'],
    'kv/data/app/quorate-doctor': ['create', 'update'],
    'kv/data/app/key': ['deny'],
    'kv/data/team-quorate-doctor': ['list'],
    // `pki/*` is for these too, and which of two goes first is the server's to say.
    'pki/quorate-doctor/web': undefined,
    'pki/sign/quorate-doctor': undefined,
    'pki/issue/quorate-doctor': ['read'],
    'pki/sign/web': ['read'],
    'pki/quorate-doctor': ['list'],
    'kv/data/{{identity.entity.id}}/x': undefined,
  });
});
