import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { extractCertificates } from '../../core/certificates.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { createFileAtomically, readFileWithLimit } from '../../core/files/files.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { ResourceChange } from '../../vault/setup/diff.ts';
import { waitUntilChangeVisible } from '../../vault/setup/wait-until-visible.ts';
import {
  createUnchangedPlanEntry,
  createResourceAndVerify,
  QUORATE_ISSUER_NAME,
  createResourceChangeWithCallback,
} from './setup-plan-helpers.ts';
import { readDefaultIssuer, findIssuerByCertificate, findManagedPkiCaKey, type PkiIssuer } from './pki-issuers.ts';
import type { PkiEngineConfig } from './schema.ts';

export interface PkiCaPlan {
  readonly changes: readonly ResourceChange[];
  /** The manual step required before the engine can issue certificates. */
  readonly waiting?: string;
}

interface PkiCaContext {
  readonly session: PeerSession;
  readonly mount: string;
  readonly name: string;
}

const CA_KEY_PARAMETERS = { key_name: QUORATE_ISSUER_NAME, key_type: 'ec', key_bits: 256 } as const;

/**
 * Plans a PKI engine's CA. An existing CA is never replaced by one with a different key.
 * @param setupFile path of the setup file; paths in the file are relative to its folder.
 * @throws QuorateError `preflight-failed`, `file-exists`, `file-invalid`; `denied`, `server-error`.
 */
export async function planPkiCa(
  session: PeerSession,
  { mount, authority }: PkiEngineConfig,
  setupFile: string,
  signal: AbortSignal,
): Promise<PkiCaPlan> {
  const { name, request = '', certificate = '', 'self-signed': lifetime } = authority;
  const context = { session, mount, name };
  const current = await readDefaultIssuer(session, mount, signal);
  if (lifetime !== undefined) return { changes: [planRootCa(context, lifetime, current)] };

  const [requestFile, certificateFile] = [request, certificate].map((file) => resolve(dirname(setupFile), file));
  const signed = await readSignedCertificates(certificateFile ?? '');
  const key = await findManagedPkiCaKey(session, mount, signal);
  const isCurrent = signed.some((one) => one.fingerprint256 === current?.certificate.fingerprint256);
  if (current !== undefined && !isCurrent && current.keyId !== key?.id) throw differentCaError(mount, current);
  if (isCurrent || (current !== undefined && signed.length === 0)) {
    return { changes: [createUnchangedPlanEntry(`${mount}/issuers/import/cert`)] };
  }
  if (signed.length > 0) {
    const caCertificate = signed.find((one) => one.ca && key?.isOf(one));
    if (caCertificate !== undefined && caCertificate.validToDate.getTime() > Date.now()) {
      return { changes: planCaImport(context, caCertificate, signed, current) };
    }
    const problem =
      caCertificate === undefined ? `no CA certificate for the key in ${mount}` : 'an expired CA certificate';
    throw new QuorateError('preflight-failed', `${certificate} contains ${problem}`, {
      hint: `Have your root CA sign ${request} as an intermediate CA. If the CSR and certificate files belong to another server, move them away and run this command again to generate a new CSR.`,
    });
  }
  const file = { path: requestFile ?? '', shown: request };
  return {
    changes: planIntermediateCsr(context, file, key !== undefined),
    waiting: `${mount} needs ${certificate}: have your root CA sign ${request}, then run this command again`,
  };
}

function planRootCa(
  { session, mount, name }: PkiCaContext,
  lifetime: number,
  current: PkiIssuer | undefined,
): ResourceChange {
  const path = `${mount}/root/generate/internal`;
  if (current !== undefined) {
    if (current.certificate.toLegacyObject().subject.CN === name) return createUnchangedPlanEntry(path);
    throw differentCaError(mount, current);
  }
  const body = { common_name: name, issuer_name: QUORATE_ISSUER_NAME, ...CA_KEY_PARAMETERS, ttl: lifetime };
  return createResourceChangeWithCallback({
    path,
    lines: [`+ a root CA whose private key is on this server: ${name}`],
    make: (signal) =>
      createResourceAndVerify(
        session,
        { path, body, isApplied: async () => (await readDefaultIssuer(session, mount, signal)) !== undefined },
        signal,
      ),
  });
}

/** Plans the intermediate CA's key and CSR. A lost CSR is generated again for the same key. */
function planIntermediateCsr(
  { session, mount, name }: PkiCaContext,
  { path: file, shown }: { readonly path: string; readonly shown: string },
  hasKey: boolean,
): readonly ResourceChange[] {
  const generateKeyPath = `${mount}/intermediate/generate/internal`;
  const generateCsrPath = `${mount}/intermediate/generate/existing`;
  const csrExists = existsSync(file);
  if (!hasKey && csrExists) {
    throw new QuorateError('file-exists', `${shown} already exists, but ${mount} has no private key for that CSR`, {
      hint: 'Move the CSR file away, or name another file under request in the setup file.',
    });
  }
  const key = createResourceChangeWithCallback({
    path: generateKeyPath,
    lines: [`+ an intermediate CA key that stays on this server: ${name}`],
    make: (signal) =>
      createResourceAndVerify(
        session,
        {
          path: generateKeyPath,
          body: { common_name: name, ...CA_KEY_PARAMETERS },
          isApplied: async () => (await findManagedPkiCaKey(session, mount, signal)) !== undefined,
        },
        signal,
      ),
  });
  const request = createResourceChangeWithCallback({
    path: generateCsrPath,
    lines: [`+ a CSR for your root CA to sign, in ${shown}`],
    async make(signal) {
      const response = await session.write(
        generateCsrPath,
        { common_name: name, key_ref: QUORATE_ISSUER_NAME },
        { signal, repeatable: true },
      );
      const { csr } = (response ?? {}) as { readonly csr?: unknown };
      if (typeof csr !== 'string')
        throw new QuorateError('server-response', `the response from ${generateCsrPath} contains no CSR`);
      await createFileAtomically(file, `${csr.trim()}\n`);
    },
  });
  return [
    hasKey ? createUnchangedPlanEntry(generateKeyPath) : key,
    csrExists ? createUnchangedPlanEntry(generateCsrPath) : request,
  ];
}

/** Plans to import the signed certificate with its chain and make it the default issuer. */
function planCaImport(
  { session, mount }: PkiCaContext,
  caCertificate: X509Certificate,
  signed: readonly X509Certificate[],
  current: PkiIssuer | undefined,
): readonly ResourceChange[] {
  const importPath = `${mount}/issuers/import/cert`;
  const configPath = `${mount}/config/issuers`;
  const state = current === undefined ? 'new' : 'changed';
  return [
    createResourceChangeWithCallback({
      path: importPath,
      state,
      lines: [...(current === undefined ? [] : [`- ${shown(current.certificate)}`]), `+ ${shown(caCertificate)}`],
      make: (signal) =>
        createResourceAndVerify(
          session,
          {
            path: importPath,
            body: { pem_bundle: signed.map(String).join('') },
            isApplied: async () => (await findIssuerByCertificate(session, mount, caCertificate, signal)) !== undefined,
          },
          signal,
        ),
    }),
    createResourceChangeWithCallback({
      path: configPath,
      state,
      lines: ['+ set this certificate as the default issuer'],
      async make(signal) {
        const issuer = await findIssuerByCertificate(session, mount, caCertificate, signal);
        const options = { signal, repeatable: true };
        await session.write(configPath, { default: issuer?.id }, options);
        const readIssuer = (): Promise<PkiIssuer | undefined> => readDefaultIssuer(session, mount, signal);
        await waitUntilChangeVisible(configPath, readIssuer, (defaultIssuer) => defaultIssuer?.id !== issuer?.id, {
          signal,
        });
      },
    }),
  ];
}

const shown = ({ subject, validToDate }: X509Certificate): string =>
  `${subject.replaceAll('\n', ', ')}, expires ${validToDate.toISOString().slice(0, 10)}`;

/**
 * Reads the certificates in a file. A missing file yields none.
 * @throws QuorateError `file-invalid`.
 */
export async function readSignedCertificates(file: string): Promise<readonly X509Certificate[]> {
  let pems: readonly string[];
  try {
    pems = extractCertificates(await readFileWithLimit(file));
  } catch (error) {
    if (isQuorateError(error, 'file-missing')) return [];
    throw error;
  }
  try {
    if (pems.length > 0) return pems.map((pem) => new X509Certificate(pem));
  } catch {
    // Reported below.
  }
  throw new QuorateError('file-invalid', `${file} contains no certificate, or a malformed one`);
}

const differentCaError = (mount: string, { certificate }: PkiIssuer): QuorateError =>
  new QuorateError('preflight-failed', `${mount} already has a different CA: ${shown(certificate)}`, {
    hint: "The existing CA was not changed. Use another mount in the setup file, or copy the existing CA's certificate into the file named under certificate.",
  });
