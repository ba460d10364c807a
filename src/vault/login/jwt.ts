import type { AuthOf } from '../../config/logins.ts';
import { QuorateError } from '../../core/errors.ts';
import { readBounded, readSecretFile } from '../../core/files/files.ts';
import { Secret } from '../../core/secret.ts';
import { writePath } from '../api/commands.ts';
import type { CallOptions, Peer } from '../peer.ts';
import type { LoginMethod, Surroundings } from './method.ts';
import { type Login, loginAt } from './outcome.ts';
import { understandToken } from './token-refusal.ts';

/**
 * With a signed token that says who this job is: GitHub's, which is asked for, or one from a variable or a file.
 * @throws QuorateError as `loginAt`, `understandToken` and `githubToken`; `token-missing`.
 */
export const withJwt: LoginMethod<'jwt'> = async (peer, auth, surroundings, options) =>
  show(peer, auth, await tokenFor(auth, surroundings), options);

/**
 * With the token of a pod's service account, read anew each time: the kubelet replaces it. Its mode is the kubelet's to
 * choose (0644 unless the pod has an fsGroup), so that it is not looked at.
 * @throws QuorateError as `loginAt` and `understandToken`; `file-missing`, `file-invalid`.
 */
export const withServiceAccount: LoginMethod<'kubernetes'> = async (peer, auth, _surroundings, options) =>
  show(peer, auth, await readToken(auth.file), options);

/** Wipes the token. */
async function show(
  peer: Peer,
  { method, mount, role }: AuthOf<'jwt' | 'kubernetes'>,
  jwt: Secret,
  options: CallOptions,
): Promise<Login> {
  try {
    const refused = understandToken({ peer, mount, role, token: jwt, options, reviewed: method === 'kubernetes' });
    return await loginAt(peer, writePath('jwtLogin', { mount_point: mount }), { role, jwt }, options, refused);
  } finally {
    jwt.wipe();
  }
}

async function tokenFor(auth: AuthOf<'jwt'>, { env, signal }: Surroundings): Promise<Secret> {
  const { 'github-audience': audience, variable = '', file } = auth;
  if (audience !== undefined) return (await import('./github.ts')).githubToken(env, audience, signal);
  if (file !== undefined) return readSecretFile(file, { form: 'word' });
  const value = env[variable]?.trim() ?? '';
  if (value !== '') return Secret.fromText(value);
  throw new QuorateError('token-missing', `the variable ${variable} is empty or not set: it must contain a JWT`, {
    hint: 'In GitLab, define it under id_tokens, with aud. Jobs started from a fork do not get one.',
  });
}

async function readToken(file: string): Promise<Secret> {
  const bytes = await readBounded(file, 64 << 10);
  try {
    let end = bytes.length;
    while (end > 0 && (bytes[end - 1] ?? 0) <= 0x20) end -= 1;
    return new Secret(bytes.subarray(0, end));
  } finally {
    bytes.fill(0);
  }
}
