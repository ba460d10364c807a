import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadConfig } from '../../src/config/config.ts';
import type { Departure } from '../../src/config/readiness.ts';
import { rewriteFile } from '../../src/core/files/files.ts';
import { appendDeparture } from '../../src/readiness/offboarding/departure.ts';
import { temporaryFolder } from '../support/cluster.ts';

const CONFIG = '# Zoë wrote this\nclusters:\n  prod:\n    peers:\n      - name: a\n        address: https://a:8200\n';
const DEPARTURE: Departure = {
  kind: 'person',
  name: 'Zoë Example',
  time: '2027-01-12T10:00:00.000Z',
  keys: [],
  generations: { prod: 1 },
  epochs: {},
  logins: [],
};

describe('recorded departures', () => {
  it.each([
    ['CR line endings', Buffer.from(CONFIG.replaceAll('\n', '\r'))],
    ['a byte order mark and CRLF line endings', Buffer.from(`\ufeff${CONFIG.replaceAll('\n', '\r\n')}`)],
    ['UTF-16', Buffer.from(`\ufeff${CONFIG.replaceAll('\n', '\r\n')}`, 'utf16le')],
  ])('are read back from a quorate.yaml with %s', async (_, bytes) => {
    const file = join(await temporaryFolder(), 'quorate.yaml');
    await writeFile(file, bytes);
    const departures = [DEPARTURE, { ...DEPARTURE, name: 'Ann Example' }];
    for (const one of departures) await rewriteFile(file, appendDeparture((await loadConfig(file)).text, one));
    expect((await loadConfig(file)).readiness.departures).toEqual(departures);
    expect(await readFile(file, 'utf8')).toContain('# Zoë wrote this\r');
  });
});
