import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { renderSeparationHtml } from '../../../src/separation/commands/html-report.ts';
import { proveShareSeparation } from '../../../src/separation/access-analysis/check-share-separation.ts';
import type { WalletTopology } from '../../../src/separation/key-share-locations.ts';
import { euAndUs, goldOn, type MadeUpCluster, rule } from '../synthetic-cluster.ts';

const NASTY = `<script>alert(1)</script>"'&\u202e`;

function page(change: (eu: MadeUpCluster, us: MadeUpCluster) => void): string {
  const [eu, us] = euAndUs();
  change(eu, us);
  const custodians = ['eu', 'us'].map((cluster) => ({ cluster, namespace: '', threshold: 3, holders: [] }));
  const wallet = goldOn([eu, us]);
  const nodes = wallet.nodes.map((node) => {
    const holders = ['Ann', 'Bob'].map((name) => ({ name: `${name} ${node.cluster}`, keys: [] }));
    return { ...node, backup: { threshold: 2, holders } };
  });
  const topology: WalletTopology = { wallets: [{ ...wallet, nodes }], custodians };
  const exports = [eu.export, us.export];
  return renderSeparationHtml(
    proveShareSeparation(topology, exports),
    topology,
    exports.map((one) => ({ file: `${one.cluster}.json`, sha256: 'ab'.repeat(32), export: one, signedBy: 'auditor' })),
  );
}

/** Every element is closed, in order: what a strict reader of XML asks for. */
function elements(html: string): readonly string[] {
  const open: string[] = [];
  const names: string[] = [];
  for (const [, end, name = '', rest = ''] of html.matchAll(/<(\/?)([a-z][a-z0-9]*)\b([^>]*)>/g)) {
    if (end === '/') expect(open.pop()).toBe(name);
    else if (!rest.endsWith('/') && name !== 'meta') open.push(name);
    names.push(name);
  }
  expect(open).toEqual([]);
  return names;
}

it('tells who reaches what, by which steps, and what ends it', () => {
  const html = page((eu, us) => {
    eu.person('alice', ['reader']);
    us.person('alice', [us.policy('platform', rule('sys/policies/acl/*', 'update'))]);
    eu.person('bob', ['reader']);
  });
  expect(new Set(elements(html))).toContain('ol');
  expect(html).toContain('Not separated');
  expect(html).toMatch(/<td data-name="Who">userpass alice<\/td>[\s\S]*<span class="bad">breach</);
  expect(html).toMatch(/<li>\s*writes sys\/policies\/acl\/[\s\S]*allowed by policy platform, line 1/);
  expect(html).toContain('Fix:');
  expect(html).toMatch(/userpass bob[\s\S]*no breach/);
});

it('tells once what one change ends, and of whom it is true', () => {
  const html = page((eu, us) => {
    for (let index = 0; index < 20; index += 1) eu.person(`person-${index}`, ['reader']);
    us.role('approle', 'status', ['reader'], { open: true });
  });
  expect(html.split('Fix:')).toHaveLength(2);
  expect(html).toMatch(/The same applies to<\/strong>\s+userpass person-1 and approle status; .*; and 9 more/);
});

it('shows the backup custodians and the smallest set of people', () => {
  const html = page((eu) => void eu.person('kim', ['reader']));
  expect(html).toMatch(/2 of 2 backup custodians[\s\S]*Ann eu, Bob eu/);
  expect(html).toMatch(
    /reconstruct the key: 3<[\s\S]*userpass kim: read access to n0[\s\S]*Ann us: backup custodian of n1/,
  );
});

it('shows names as text, runs nothing and loads nothing', () => {
  const html = page((eu, us) => {
    for (const cluster of [eu, us]) cluster.person(NASTY, ['reader']);
  });
  elements(html);
  expect(html).not.toMatch(/<script|<img|<link|<iframe|<form|\son\w+=|javascript:|url\(|@import|style="/i);
  expect(html).toContain('&lt;script&gt;alert(1)&lt;/script&gt;&quot;&#39;&amp;[U+202E]');
  const style = /<style>([\s\S]*)<\/style>/.exec(html)?.[1] ?? '';
  expect(html).toContain(`sha256-${createHash('sha256').update(style).digest('base64')}`);
});

it('says that all is well only where it is, and what is not known', () => {
  expect(page(() => undefined)).toContain('Separated: no identity can access too many shares');
  const doubtful = page((eu) => {
    eu.export.unread.push({ namespace: '', path: 'auth/github', why: 'denied' });
  });
  expect(doubtful).toContain('Not proved');
  expect(doubtful).toContain('auth/github could not be read');
});
