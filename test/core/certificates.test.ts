import { X509Certificate } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { extractCertificates, readCertificates } from '../../src/core/certificates.ts';
import { generateClusterCertificates } from '../../src/local-cluster/certificates.ts';

const made = [(await generateClusterCertificates(['a'])).ca, (await generateClusterCertificates(['b'])).ca];
const certificates = made.map((pem) => new X509Certificate(pem));
const [first] = certificates;
const ders = certificates.map(({ raw }) => raw);
const der = ders[0] ?? Buffer.alloc(0);

/** A value in DER. */
function value(tag: number, ...content: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(content);
  return Buffer.concat([Buffer.of(tag, 0x82, body.length >> 8, body.length & 255), body]);
}
/** What `openssl crl2pkcs7 -nocrl` and the export of Windows write: a message without signers. */
const signedData = Buffer.from('06092a864886f70d010702', 'hex');
const data = Buffer.from('300b06092a864886f70d010701', 'hex');
const chain = value(
  0x30,
  signedData,
  value(0xa0, value(0x30, Buffer.of(2, 1, 1), Buffer.of(0x31, 0), data, value(0xa0, ...ders), Buffer.of(0x31, 0))),
);
const inPem = (label: string, bytes: Buffer): string =>
  `-----BEGIN ${label}-----\r\n${bytes.toString('base64').replaceAll(/.{64}/g, '$&\r\n')}\r\n-----END ${label}-----\r\n`;

it.each([
  ['PEM, with the text of openssl before it', `Certificate:\n  Issuer: J\u00f6rg\n${made.join('\n')}`, 2],
  ['the same in an older code page', Buffer.from(`Issuer: J\u00f6rg\n${made.join('\n')}`, 'latin1'), 2],
  ["PEM with Windows's line ends and a byte order mark", `\ufeff${made.join('').replaceAll('\n', '\r\n')}`, 2],
  ['PEM with the line ends of old Macs', made.join('').replaceAll('\n', '\r'), 2],
  ['PEM in UTF-16', Buffer.from(`\ufeff${made.join('')}`, 'utf16le'), 2],
  ['DER', der, 1],
  ['DER in base64', der.toString('base64'), 1],
  ['PEM in base64, as Kubernetes has it', Buffer.from(made.join('')).toString('base64'), 2],
  ['a PKCS#7 chain', chain, 2],
  ['a PKCS#7 chain in PEM', inPem('PKCS7', chain), 2],
  ['nothing of the kind', 'ca: no\n', 0],
  ['half a chain', chain.subarray(0, 300), 0],
])('reads %s', async (_, file, count) => {
  const found = extractCertificates(Buffer.from(file as string));
  expect(found.map((pem) => new X509Certificate(pem).fingerprint256)).toEqual(
    certificates.slice(0, count).map(({ fingerprint256 }) => fingerprint256),
  );
  const folder = await mkdtemp(join(tmpdir(), 'quorate-certificates-'));
  try {
    await writeFile(join(folder, 'ca'), file);
    const text = await readCertificates(join(folder, 'ca'));
    if (count > 0) expect(new X509Certificate(text).fingerprint256).toBe(first?.fingerprint256);
  } finally {
    await rm(folder, { recursive: true });
  }
});

it('keeps PEM as it stands, which a server may have been given before', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-certificates-'));
  try {
    await writeFile(join(folder, 'ca'), `# ours\n${made.join('\n')}`);
    expect(await readCertificates(join(folder, 'ca'))).toBe(`# ours\n${made.join('\n')}`);
  } finally {
    await rm(folder, { recursive: true });
  }
});
