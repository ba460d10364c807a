import { describe, expect, it } from 'vitest';
import { QuorateError } from '../../src/core/errors.ts';
import type { HaproxyFrontendClient } from '../../src/edge/haproxy-checks/haproxy-http-client.ts';
import { checkCertificateHeader, checkRefusedPaths } from '../../src/edge/haproxy-checks/mtls-frontend.ts';

const TIMEOUT = new QuorateError('server-timeout', 'the frontend did not respond in time');

function respondWith(outcome: number | QuorateError): HaproxyFrontendClient {
  const reply = typeof outcome === 'number' ? { status: outcome, body: null, errors: [], peer: undefined } : outcome;
  const client: Pick<HaproxyFrontendClient, 'send'> = { send: () => Promise.resolve(reply) };
  return client as HaproxyFrontendClient;
}

describe('the check of the Client-Cert header', () => {
  it.each([TIMEOUT, 429, 503])('fails as untested after %s', async (outcome) => {
    const { severity, message } = await checkCertificateHeader(respondWith(outcome));
    expect([severity, message]).toEqual(['error', expect.stringMatching(/^cannot test/)]);
  });

  it('reports impersonation if the server rejects the header', async () => {
    const { severity, message } = await checkCertificateHeader(respondWith(400));
    expect([severity, message]).toEqual(['error', expect.stringContaining('impersonate')]);
    expect((await checkCertificateHeader(respondWith(200))).severity).toBe('ok');
  });
});

describe('the check of refused paths', () => {
  it('fails as untested without a response', async () => {
    const { severity, message } = await checkRefusedPaths(respondWith(TIMEOUT), { anyMethod: [], getOnly: [] }, []);
    expect([severity, message]).toEqual(['error', expect.stringMatching(/^cannot test/)]);
  });
});
