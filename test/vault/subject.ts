// What the tests of the client test: the sources here. The contract tests test what is bundled from them too (subjects.ts).
export { connectPeer } from '../../src/vault/cluster/connect-peer.ts';
export { loginToPeer } from '../../src/vault/auth/login.ts';
export { Secret } from '../../src/core/secret.ts';
