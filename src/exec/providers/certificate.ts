import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import { payloadOf } from '../../vault/responses.ts';
import { endedOf, endInTime } from '../ending.ts';
import { engineRefusal } from '../engine-refusal.ts';
import type { PrivateFolder } from '../folder.ts';
import type { Ended, Grant, GrantOptions, Provider } from '../grant.ts';
import { keepFresh, type Term } from '../keep-fresh.ts';
import { askOnce } from '../lost-reply.ts';
import type { Asker } from '../../vault/versioned.ts';
import { makeOnce, type Memory } from '../memory.ts';
import { VARIABLE } from '../reference.ts';
import type { RoleRequest } from '../role-request.ts';

interface CertificateRequest {
  readonly asker: Asker;
  readonly wanted: RoleRequest;
  readonly folder: () => Promise<PrivateFolder>;
  /** Told when the files have a new certificate. */
  readonly notify: (() => void) | undefined;
  /** Milliseconds for all tries of a revocation. */
  readonly revokeTimeout: number;
  readonly warn: (text: string) => void;
  /** With an idempotency key. */
  readonly memory: Memory | undefined;
}

interface Issued extends Term {
  readonly certificate: string;
  /** The authorities that signed it, the first one first. */
  readonly chain: string;
  readonly key: Secret;
  readonly serial: string;
}

/** @throws QuorateError `usage`. */
export function certificateProvider(request: CertificateRequest): Provider {
  const { wanted, asker, folder, notify, warn, memory } = request;
  const { mount, role, settings } = wanted;
  const one = (name: string): string | undefined => settings.get(name)?.at(-1);
  const form = one('as') ?? 'files';
  if (form !== 'files' && form !== 'variables') {
    throw new QuorateError('usage', '--cert gives the certificate as=files (default) or as=variables');
  }
  const suffix = form === 'files' ? '_FILE' : '';
  const names = {
    certificate: one('certificate') ?? `TLS_CERT${suffix}`,
    key: one('key') ?? `TLS_KEY${suffix}`,
    ca: one('ca') ?? `TLS_CA${suffix}`,
  };
  if (!Object.values(names).every((name) => VARIABLE.test(name))) {
    throw new QuorateError('usage', '--cert: certificate, key and ca name variables, such as key=PGSSLKEY');
  }

  const provide = async ({ signal }: GrantOptions): Promise<Grant> => {
    const first = await makeOnce<Issued>({
      memory,
      restore: (content) => restore(request, content),
      make: () => issueNamed(request, signal),
      keep: contentOf,
      drop: (made) => revoke(request, made),
    });
    const issued = [first];
    const last = (): Issued => issued.at(-1) as Issued;
    const end = async (): Promise<Ended> => {
      stopping.abort();
      await following;
      const outcomes = await Promise.all(issued.map((certificate) => revoke(request, certificate)));
      for (const { key } of issued) key.wipe();
      await memory?.forget();
      return {
        proved: outcomes.every(({ proved }) => proved),
        facts: { certificates: outcomes.map(({ facts }) => facts) },
        left: outcomes.flatMap(({ left }) => left),
      };
    };
    const stopping = new AbortController();
    let following: Promise<void> | undefined;
    const write = async (): Promise<string> =>
      (await folder()).write(names.certificate, {
        'cert.pem': last().certificate + last().chain,
        'key.pem': last().key.exposeText(),
        'ca.pem': last().chain,
      });
    const replace = async (ending: AbortSignal): Promise<Issued> => {
      issued.push(await issue(asker, wanted, ending));
      await memory?.remember(contentOf(last()));
      await write();
      notify?.();
      return last();
    };
    const { certificate, chain, key } = last();
    try {
      let variables: ReadonlyMap<string, string>;
      if (form === 'files') {
        const at = await write();
        // Files can be replaced under a running program.
        following = keepFresh(first, replace, {
          signal: stopping.signal,
          onTrouble: ({ message }) => {
            warn(`there is no new certificate of ${role} yet: ${message}`);
          },
        });
        variables = new Map([
          [names.certificate, join(at, 'cert.pem')],
          [names.key, join(at, 'key.pem')],
          [names.ca, join(at, 'ca.pem')],
        ]);
      } else {
        variables = new Map([
          [names.certificate, certificate + chain],
          [names.key, key.exposeText()],
          [names.ca, chain],
        ]);
      }
      return {
        ...{ kind: 'certificate', name: `${mount}/${role}`, variables, end },
        secrets: [key.exposeText()],
        renewal: {
          get end() {
            return last().until;
          },
        },
        span: last().until - Date.now(),
        ...(form === 'files' ? {} : { succeed: provide }),
      };
    } catch (error) {
      await end();
      throw error;
    }
  };
  return provide;
}

/**
 * A role may do without a name, and give all that a certificate needs (an organisation, say) or nothing: only the
 * certificate shows it. @throws QuorateError `usage` where it is for nobody; as `issue`.
 */
async function issueNamed(request: CertificateRequest, signal: AbortSignal): Promise<Issued> {
  const { asker, wanted } = request;
  const issued = await issue(asker, wanted, signal);
  const { subject, subjectAltName } = new X509Certificate(issued.certificate);
  if ([subject, subjectAltName].some(Boolean)) return issued;
  await revoke(request, issued);
  issued.key.wipe();
  throw new QuorateError('usage', `the role ${wanted.role} gives no name to a certificate`, { hint: nameHint(wanted) });
}

const nameHint = ({ role }: RoleRequest): string => `Say whom it is for: --cert ${role},common-name=app.internal`;

/**
 * The server makes the key, as the role says. Where the reply is lost, so is the only copy of that key: a certificate that
 * was made is of no use to anybody, and another one is asked for. @throws QuorateError.
 */
async function issue(asker: Asker, wanted: RoleRequest, signal: AbortSignal): Promise<Issued> {
  const { mount, role, settings } = wanted;
  const path = `${mount}/issue/${role}`;
  const listed = (name: string): string | undefined => settings.get(name)?.join(',');
  const body = {
    common_name: settings.get('common-name')?.at(-1),
    alt_names: listed('alt-name'),
    ip_sans: listed('ip'),
    uri_sans: listed('uri'),
    ttl: settings.get('ttl')?.at(-1),
  };
  const reply = await askOnce(() => asker.request('POST', path, body, { signal, repeatable: false }), signal);
  if (reply.status !== 200) {
    const isUnnamed = reply.errors.some((line) => /common_name/.test(line));
    const hint = reply.errors.some((line) => line.includes("notBefore before signer's notBefore"))
      ? "The role backdates certificates (not_before_duration, 30 s by default) to before its CA's own start. Retry when the CA is older than that."
      : `The login needs: path "${path}" { capabilities = ["update"] }. Does the role allow these names and this ttl?`;
    throw engineRefusal({ mount, role }, `POST ${path}`, reply, isUnnamed ? nameHint(wanted) : hint);
  }
  const { certificate, private_key: key, ca_chain: chain, issuing_ca: issuer } = payloadOf(reply);
  if (typeof certificate !== 'string' || typeof key !== 'string') {
    throw new QuorateError('server-response', `${path} answered without a certificate and its key`);
  }
  const authorities = Array.isArray(chain) && chain.length > 0 ? chain.map(String) : [];
  if (authorities.length === 0 && typeof issuer === 'string') authorities.push(issuer);
  return issuedOf({
    certificate: `${certificate.trim()}\n`,
    chain: authorities.map((pem) => `${pem.trim()}\n`).join(''),
    key: `${key.trim()}\n`,
  });
}

type Content = Readonly<Record<'certificate' | 'chain' | 'key', string>>;

const contentOf = ({ certificate, chain, key }: Issued): Content => ({ certificate, chain, key: key.exposeText() });

function issuedOf({ certificate, chain, key }: Content): Issued {
  const { serialNumber, validFromDate, validToDate } = new X509Certificate(certificate);
  return {
    ...{ certificate, chain, key: Secret.fromText(key) },
    serial: serialNumber.toLowerCase().replaceAll(/(..)(?=.)/g, '$1:'),
    from: Math.max(validFromDate.getTime(), Date.now() - 30_000),
    until: validToDate.getTime(),
  };
}

/** One that another run of the same job got, while it is good for half of its time. */
async function restore(
  { asker, wanted: { mount } }: CertificateRequest,
  { certificate, chain, key }: Readonly<Record<string, unknown>>,
): Promise<Issued | undefined> {
  if (typeof certificate !== 'string' || typeof chain !== 'string' || typeof key !== 'string') return undefined;
  const issued = issuedOf({ certificate, chain, key });
  const { validFromDate, validToDate } = new X509Certificate(certificate);
  const isFresh = Date.now() < (validFromDate.getTime() + validToDate.getTime()) / 2;
  const { revocation_time: revoked } = payloadOf(await asker.request('GET', `${mount}/cert/${issued.serial}`));
  if (isFresh && Number(revoked) === 0) return issued;
  issued.key.wipe();
  return undefined;
}

/** By its own key, which takes no power over other certificates. Throws only bugs. */
async function revoke(
  { asker, wanted: { mount, role }, revokeTimeout }: CertificateRequest,
  { certificate, key, serial, until }: Issued,
): Promise<Ended> {
  const lent = { what: `the certificate ${serial} of ${role}`, facts: { serial }, until };
  if (until < Date.now()) return endedOf(lent, { revoked: 'expired' });
  return endInTime(lent, revokeTimeout, async (options) => {
    const body = { certificate, private_key: key };
    const reply = await asker.request('POST', `${mount}/revoke-with-key`, body, options);
    // Its key is wiped here, and its time is short.
    if ([403, 404, 405].includes(reply.status)) return { revoked: 'not-allowed' };
    if (reply.status === 200) {
      const look = await asker.request('GET', `${mount}/cert/${serial}`, undefined, options);
      if (Number(payloadOf(look)['revocation_time']) > 0) return { revoked: true };
    }
    return { why: reply.errors.join('; ') || 'the server does not show it as revoked' };
  });
}
