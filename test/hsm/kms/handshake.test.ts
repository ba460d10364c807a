import { X509Certificate } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import {
  PLUGIN_MAGIC_COOKIE,
  formatHandshakeLine,
  readPluginLaunchVariables,
  generatePluginCertificate,
  readHandshake,
} from '../../../src/hsm/kms/handshake.ts';

const CERTIFICATE = '-----BEGIN CERTIFICATE-----\nMA==\n-----END CERTIFICATE-----\n';
const SERVER = {
  [PLUGIN_MAGIC_COOKIE.name]: PLUGIN_MAGIC_COOKIE.value,
  PLUGIN_PROTOCOL_VERSIONS: '1',
  PLUGIN_CLIENT_CERT: CERTIFICATE,
};

describe('how the server launches the plugin', () => {
  it('is read from its variables', () => {
    expect(readPluginLaunchVariables(SERVER)).toEqual({
      ...{ clientCertificate: CERTIFICATE, socketParent: undefined, multiplexField: false },
    });
    expect(
      readPluginLaunchVariables({ ...SERVER, PLUGIN_UNIX_SOCKET_DIR: '/run/bao', PLUGIN_MULTIPLEX_GRPC: 'true' }),
    ).toMatchObject({
      ...{ socketParent: '/run/bao', multiplexField: true },
    });
  });

  it('is refused in words when it is no launch, or one of another protocol', () => {
    expect(readPluginLaunchVariables({ ...SERVER, [PLUGIN_MAGIC_COOKIE.name]: 'other' })).toEqual({
      refusal:
        'quorate-kms is a plugin, which OpenBao 2.7 and later starts for a seal. quorate hsm plugin install installs it and prints the configuration.',
    });
    expect(readPluginLaunchVariables({ ...SERVER, PLUGIN_PROTOCOL_VERSIONS: '2,3' })).toEqual({
      refusal: 'this server supports only other versions of the plugin protocol (2, 3), not 1',
    });
    expect(readPluginLaunchVariables({ ...SERVER, PLUGIN_CLIENT_CERT: '' })).toEqual({
      refusal:
        'the server did not pass its certificate (PLUGIN_CLIENT_CERT), which the plugin needs to authenticate the server',
    });
  });
});

describe('the line that tells the server where to connect', () => {
  it('has base64 without padding, and a seventh field only where that is wanted', () => {
    const certificate = Uint8Array.of(0xff, 0xfe);
    expect(formatHandshakeLine('/run/x/kms.sock', certificate, false)).toBe('1|1|unix|/run/x/kms.sock|grpc|//4\n');
    const line = formatHandshakeLine('/run/x/kms.sock', certificate, true);
    expect(line).toBe('1|1|unix|/run/x/kms.sock|grpc|//4|false\n');
    expect(readHandshake(line)).toEqual({ socket: '/run/x/kms.sock', certificate });
    expect(readHandshake('1|2|unix|/run/x/kms.sock|grpc|//4')).toBeUndefined();
  });
});

it('the certificate of a plugin is good for localhost, and for years', () => {
  const { certificate, key } = generatePluginCertificate();
  const parsed = new X509Certificate(certificate);
  expect(parsed.checkHost('localhost')).toBe('localhost');
  expect(parsed.keyUsage).toEqual(['1.3.6.1.5.5.7.3.1']);
  expect(parsed.verify(parsed.publicKey)).toBe(true);
  expect(Date.parse(parsed.validTo)).toBeGreaterThan(Date.now() + 9 * 365 * 86_400_000);
  expect(key).toContain('PRIVATE KEY');
  // Serial numbers begin with any byte: each has to be positive and minimal.
  for (let round = 0; round < 20; round += 1)
    expect(() => new X509Certificate(generatePluginCertificate().certificate)).not.toThrow();
});
