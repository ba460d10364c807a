import { X509Certificate } from 'node:crypto';
import { omitUndefined } from '../../core/omit-undefined.ts';
import type { AuthMethodSettings } from '../../config/auth-methods.ts';
import { QuorateError } from '../../core/errors.ts';
import { readCertificates } from '../../core/certificates.ts';
import { writePath } from '../api/node-vault-commands.ts';
import type { Peer, VaultResponse } from '../cluster/peer.ts';
import type { AuthMethodHandler } from './auth-method.ts';
import { sendLoginRequest, type LoginFailureExplainer } from './login-request.ts';

/**
 * Logs in with the connection's client certificate. The peer must have been connected with `certificate` and `key`.
 * @throws QuorateError as `sendLoginRequest`; `login-untrusted`, `login-claims`, `login-expired`, `login-clock`.
 */
export const loginWithCertificate: AuthMethodHandler<'cert'> = async (peer, auth, _loginEnv, options) => {
  const body = omitUndefined({ name: auth.role });
  const path = writePath('certLoginAtMount', { mount_point: auth.mount });
  return sendLoginRequest(peer, path, body, options, explainCertLoginFailure(peer, auth));
};

/**
 * Reports whether a login failed for lack of a client certificate. Matches the messages of OpenBao 2.7.2 and Vault
 * 1.14.0.
 */
export const isClientCertificateMissing = ({ errors }: Pick<VaultResponse, 'errors'>): boolean =>
  errors.some((line) =>
    /no client certificate found|client certificate must be supplied|tls connection required/i.test(line),
  );

/** Vault 1.21 and 2.0 have one text for an untrusted or revoked certificate, an unknown role, and names that do not match. */
export const explainCertLoginFailure =
  ({ name }: Peer, auth: AuthMethodSettings<'cert'>): LoginFailureExplainer =>
  async (response) => {
    const { errors } = response;
    const hasError = (text: RegExp): boolean => errors.some((line) => text.test(line));
    const mountPath = `auth/${auth.mount}`;
    if (isClientCertificateMissing(response)) {
      return new QuorateError(
        'login-untrusted',
        `${name} received no client certificate for the login at ${mountPath}`,
        {
          hint: 'Set certificate and key under auth. Check that no load balancer or proxy terminates TLS in front of the server.',
        },
      );
    }
    if (hasError(/no chain matching all constraints/i)) {
      return new QuorateError(
        'login-claims',
        `${name} trusts the client certificate, but does not allow any of its names at ${mountPath}`,
        {
          hint: "Compare the certificate's names and extensions with the role's constraints, such as allowed_common_names and allowed_dns_sans.",
        },
      );
    }
    if (hasError(/failed to match all constraints/i)) {
      const role = auth.role === undefined ? 'a role' : `role ${auth.role} exists and`;
      return (
        (await findValidityError(auth)) ??
        new QuorateError('login-untrusted', `${name} does not accept the client certificate at ${mountPath}`, {
          hint: `Vault does not say why. Check that ${role} trusts the CA that issued this certificate, that it allows its names (allowed_common_names, allowed_dns_sans), and that the certificate is not revoked.`,
        })
      );
    }
    if (!hasError(/invalid certificate/i)) return undefined;
    return (
      (await findValidityError(auth)) ??
      new QuorateError('login-untrusted', `${name} does not trust the client certificate at ${mountPath}`, {
        hint:
          auth.role === undefined
            ? 'Check that a role of this auth method trusts the CA that issued this certificate.'
            : `Check that role ${auth.role} exists and trusts the CA that issued this certificate.`,
      })
    );
  };

async function findValidityError({ certificate: file }: AuthMethodSettings<'cert'>): Promise<QuorateError | undefined> {
  if (file === undefined) return undefined;
  const { validFrom, validTo } = new X509Certificate(await readCertificates(file));
  if (Date.parse(validTo) < Date.now()) {
    return new QuorateError('login-expired', `the client certificate in ${file} has expired (${validTo})`, {
      hint: 'Request a new certificate.',
    });
  }
  if (Date.parse(validFrom) > Date.now()) {
    return new QuorateError('login-clock', `the client certificate in ${file} is not valid yet (${validFrom})`, {
      hint: "Check this machine's clock.",
    });
  }
  return undefined;
}
