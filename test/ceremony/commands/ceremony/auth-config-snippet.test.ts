import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { buildAuthConfigSnippet } from '../../../../src/ceremony/commands/ceremony/auth-config-snippet.ts';
import { pasteSnippet } from '../../../support/paste-snippet.ts';

const auth = { 'method': 'approle', 'mount': 'approle', 'role-id': '12345678e10', 'secret-id-file': 'a b: c' } as const;

it.each([
  ['no auth', 'clusters:\n  prod:\n    ca: x\n  other:\n    ca: y\n'],
  ['four spaces and comments', 'clusters:\n    prod: # main\n        # trust\n        ca: x\n'],
  ['a block auth', 'clusters:\n prod:\n  auth:\n    method: token-file\n    file: t # old\n    # keep\n\n  ca: x\n'],
  ['an auth at its end', 'clusters:\n  prod:\n    ca: x\n    auth:\n      method: token'],
  ['a one-line auth', 'clusters:\n  prod:\n    auth: { method: token }\n    ca: x\n'],
  ['a flow cluster', 'clusters:\n  prod: { ca: x } # main\n'],
  ['a flow cluster with auth', 'clusters:\n  prod: { auth: {\n    method: token }, ca: x }\n'],
  ['Windows line ends', 'clusters:\r\n  prod:\r\n    auth:\r\n      method: token\r\n    ca: x\r\n'],
])('changes only the login of a file with %s', (_name, text) => {
  const { instruction, lines } = buildAuthConfigSnippet('quorate.yaml', text, 'prod', auth);
  const pasted = pasteSnippet(text, `To log in from now on, ${instruction}:\n\n${lines.join('\n')}`);
  const { clusters } = parse(text) as { clusters: object };
  expect(parse(pasted)).toEqual({ clusters: { ...clusters, prod: { ca: 'x', auth } } });
});
