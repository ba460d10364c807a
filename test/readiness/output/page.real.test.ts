// Servers: none
import { execFileSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { chromium } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { renderReadinessPage } from '../../../src/readiness/output/page.ts';
import { buildReadinessReport } from '../../../src/readiness/report.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { createFacts } from '../facts.ts';

it('shows and prints the report in Chromium, without any other resource', async () => {
  const file = join(await temporaryFolder(), 'readiness.html');
  await writeFile(file, renderReadinessPage(buildReadinessReport(createFacts())));
  const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
  const browser = await chromium.launch({ executablePath });
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  const [requests, errors]: [string[], string[]] = [[], []];
  page.on('request', (request) => requests.push(request.url()));
  page.on('console', (message) => errors.push(message.text()));
  await page.goto(pathToFileURL(file).href);

  expect([requests, errors]).toEqual([[pathToFileURL(file).href], []]);
  expect(await page.locator('.matrix tbody td').allInnerTexts()).toEqual([
    'prod',
    'yes',
    'unknown',
    'yes',
    'unknown',
    '-',
    '-',
    'unknown',
  ]);
  expect(await page.locator('.timeline').innerText()).toContain('CA of prod (<img src=x> "a")');
  const measureBar = async (index: number): Promise<number> =>
    (await page.locator('.bar').nth(index).boundingBox())?.width ?? 0;
  expect((await measureBar(1)) / (await measureBar(0))).toBeCloseTo(20, 0);
  // A phone, and the printable width of A4.
  for (const [media, width] of [
    ['screen', 360],
    ['print', 688],
  ] as const) {
    await page.emulateMedia({ media });
    await page.setViewportSize({ width, height: 900 });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
  }
  expect((await page.pdf({ format: 'A4' })).toString('latin1').match(/\/Type \/Page\b/g)?.length).toBeLessThanOrEqual(
    3,
  );
});
