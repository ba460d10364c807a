import { generateKeyPairSync, randomBytes, sign } from 'node:crypto';

/* The plugin launch handshake (HashiCorp's go-plugin, protocol 1; observed with OpenBao 2.7.2). */

/** The variable by which a KMS plugin recognises that OpenBao launched it. */
export const PLUGIN_MAGIC_COOKIE = {
  name: 'OPENBAO_KMS_PLUGIN',
  value: '39704a18-7da7-4bda-9a2d-f7c488d70328',
} as const;
const PROTOCOL = '1';

interface PluginLaunch {
  /** The PEM certificate of the only client that may connect. */
  readonly clientCertificate: string;
  /** The parent of the socket's folder. Default: the system's temporary folder. */
  readonly socketParent: string | undefined;
  /** Whether the handshake line has a seventh field. */
  readonly multiplexField: boolean;
}

/** A user-facing explanation of why this process cannot run as a plugin. */
type LaunchRefusal = { readonly refusal: string };

/** Reads the environment variables with which the server launched this process. */
export function readPluginLaunchVariables(
  env: Readonly<Record<string, string | undefined>>,
): PluginLaunch | LaunchRefusal {
  if (env[PLUGIN_MAGIC_COOKIE.name] !== PLUGIN_MAGIC_COOKIE.value) {
    return {
      refusal:
        'quorate-kms is a plugin, which OpenBao 2.7 and later starts for a seal. quorate hsm plugin install installs it and prints the configuration.',
    };
  }
  const versions = (env['PLUGIN_PROTOCOL_VERSIONS'] ?? PROTOCOL).split(',');
  if (!versions.includes(PROTOCOL)) {
    return {
      refusal: `this server supports only other versions of the plugin protocol (${versions.join(', ')}), not 1`,
    };
  }
  const clientCertificate = env['PLUGIN_CLIENT_CERT'] ?? '';
  if (!clientCertificate.includes('BEGIN CERTIFICATE')) {
    return {
      refusal:
        'the server did not pass its certificate (PLUGIN_CLIENT_CERT), which the plugin needs to authenticate the server',
    };
  }
  const parent = env['PLUGIN_UNIX_SOCKET_DIR'] ?? '';
  return {
    clientCertificate,
    socketParent: parent === '' ? undefined : parent,
    multiplexField: (env['PLUGIN_MULTIPLEX_GRPC'] ?? '') !== '',
  };
}

/** Formats the line on standard output that tells the server the socket and the certificate to trust. */
export function formatHandshakeLine(socket: string, certificate: Uint8Array, multiplexField: boolean): string {
  const der = Buffer.from(certificate).toString('base64').replace(/=+$/, '');
  return ['1', PROTOCOL, 'unix', socket, 'grpc', der, ...(multiplexField ? ['false'] : [])].join('|') + '\n';
}

export interface PluginHandshake {
  readonly socket: string;
  /** DER. */
  readonly certificate: Uint8Array;
}

/**
 * Parses a handshake line as the server does. Returns undefined unless it is for protocol 1 with gRPC over a Unix
 * socket.
 */
export function readHandshake(line: string): PluginHandshake | undefined {
  const [core, app, network, socket, protocol, certificate] = line.trim().split('|');
  if (core !== '1' || app !== PROTOCOL || network !== 'unix' || protocol !== 'grpc') return undefined;
  if (socket === undefined || certificate === undefined) return undefined;
  return { socket, certificate: new Uint8Array(Buffer.from(certificate, 'base64')) };
}

/** A certificate for the lifetime of one process, trusted only by the server that launched it. */
export interface PluginTlsCertificate {
  readonly der: Uint8Array;
  /** The certificate and key are in PEM, for node:tls. */
  readonly certificate: string;
  readonly key: string;
}

const VALID_YEARS = 30;

const SEQUENCE = 0x30;
const SET = 0x31;
const INTEGER = 0x02;
const BIT_STRING = 0x03;
const OCTET_STRING = 0x04;
const OID = 0x06;
const UTF8_STRING = 0x0c;
const GENERALIZED_TIME = 0x18;
const DNS_NAME = 0x82;

const ECDSA_WITH_SHA256 = '2a8648ce3d040302';
const COMMON_NAME = '550403';
const SUBJECT_ALT_NAME = '551d11';
const EXTENDED_KEY_USAGE = '551d25';
const SERVER_AUTH = '2b06010505070301';
const CLIENT_AUTH = '2b06010505070302';

/**
 * Generates a self-signed certificate for `localhost`: ECDSA P-256, subjectAltName dNSName and extended key usage
 * serverAuth, as OpenBao requires of a plugin (2.7.2 rejects a common name alone, and clientAuth alone). It is never
 * renewed, so it outlives any process. Encoded by hand, because Node cannot issue certificates and an X.509 library
 * would double the plugin's start-up time.
 * @param client whether the certificate is for the connecting side, which gets both usages.
 */
export function generatePluginCertificate({ client = false, now = new Date() } = {}): PluginTlsCertificate {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const name = sequence(der(SET, sequence(oid(COMMON_NAME), der(UTF8_STRING, Buffer.from('localhost')))));
  const serial = randomBytes(16);
  // Positive, and without a leading zero byte.
  serial[0] = ((serial[0] ?? 0) & 0x3f) | 0x40;
  const start = new Date(now.getTime() - 60 * 60 * 1000);
  const end = new Date(now);
  end.setUTCFullYear(end.getUTCFullYear() + VALID_YEARS);
  const algorithm = sequence(oid(ECDSA_WITH_SHA256));
  const extensions = sequence(
    extension(SUBJECT_ALT_NAME, sequence(der(DNS_NAME, Buffer.from('localhost')))),
    extension(EXTENDED_KEY_USAGE, sequence(oid(SERVER_AUTH), ...(client ? [oid(CLIENT_AUTH)] : []))),
  );
  const body = sequence(
    der(0xa0, der(INTEGER, Buffer.of(2))), // version 3
    der(INTEGER, serial),
    algorithm,
    name,
    sequence(time(start), time(end)),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    der(0xa3, extensions),
  );
  const signature = sign('sha256', body, privateKey);
  const certificate = sequence(body, algorithm, der(BIT_STRING, Buffer.concat([Buffer.of(0), signature])));
  return {
    der: new Uint8Array(certificate),
    certificate: encodeCertificatePem(certificate),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}

function extension(id: string, value: Buffer): Buffer {
  return sequence(oid(id), der(OCTET_STRING, value));
}

function oid(hex: string): Buffer {
  return der(OID, Buffer.from(hex, 'hex'));
}

function time(date: Date): Buffer {
  return der(GENERALIZED_TIME, Buffer.from(`${date.toISOString().slice(0, 19).replace(/[-:T]/g, '')}Z`));
}

function sequence(...parts: readonly Buffer[]): Buffer {
  return der(SEQUENCE, Buffer.concat(parts));
}

/** Encodes a DER tag, length and value (X.690). */
function der(tag: number, value: Buffer): Buffer {
  const { length } = value;
  const size =
    length < 0x80 ? [length] : length < 0x100 ? [0x81, length] : [0x82, Math.floor(length / 0x100), length % 0x100];
  return Buffer.concat([Buffer.of(tag, ...size), value]);
}

export function encodeCertificatePem(bytes: Uint8Array): string {
  const lines =
    Buffer.from(bytes)
      .toString('base64')
      .match(/.{1,64}/g) ?? [];
  return `-----BEGIN CERTIFICATE-----\n${lines.join('\n')}\n-----END CERTIFICATE-----\n`;
}
