import { stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { Context } from '../../cli/context.ts';
import { clusterOptions } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { findingLines } from '../../cli/finding-lines.ts';
import { chooseCluster } from '../../config/config.ts';
import { parseDuration } from '../../core/duration.ts';
import { EXIT, isQuorateError, QuorateError } from '../../core/errors.ts';
import { readBounded, readText, replaceFile } from '../../core/files/files.ts';
import { makeFolder } from '../../core/files/make-folder.ts';
import { fault, type Finding, hasFault, ok, toFindingJson } from '../../core/finding.ts';
import type { EdgeConfig } from '../../config/edge.ts';
import { readList } from '../lists.ts';
import { readRefused, refresh, REFUSED_FILE, refusedText, type Source } from '../refused.ts';
import { replaceMap } from '../runtime.ts';

const HAPROXY_CHECK = { code: 'haproxy', subject: 'HAProxy' };

const SOCKET = '/run/haproxy/admin.sock';
const LARGEST_LIST = 64 << 20;
const LARGEST_DATABASE = 256 << 20;

/** `quorate edge refresh`: brings the lists of refused addresses to the proxy on this machine; 5 when one is not good. */
export const command = defineCommand({
  options: {
    cluster: clusterOptions.cluster,
    file: { value: 'FILE', description: `HAProxy's blocklist map file (default: ${REFUSED_FILE})` },
    socket: { value: 'PATH', description: `HAProxy's Runtime API socket (default: ${SOCKET})` },
  },
  examples: [
    {
      command: 'quorate edge refresh',
      text: 'run on each proxy from a timer; exits 5 if a list is stale or invalid, and still applies the others',
    },
  ],
  async run(context, values) {
    const config = await context.config();
    if (config === undefined) throw new QuorateError('cluster-unknown', 'no quorate.yaml found');
    const { name } = chooseCluster(config, values.cluster);
    const sources = sourcesOf(config.edge[name]?.refuse, config.folder);
    if (sources.length === 0) {
      throw new QuorateError('usage', `quorate.yaml configures no blocklist for the edge of ${name}`, {
        hint: `Add lists or countries under edge: ${name}: refuse. See docs/edge.md.`,
      });
    }
    const file = resolve(context.cwd, values.file ?? REFUSED_FILE);
    const before = readRefused(
      await readText(file, LARGEST_LIST).catch((error: unknown) => {
        if (isQuorateError(error, 'file-missing')) return '';
        throw error;
      }),
    );
    const { refused, findings } = await context.output.progress('reading the blocklists', () =>
      refresh(sources, before),
    );
    const text = refusedText(refused);
    await makeFolder(dirname(file));
    await replaceFile(file, text);
    const all = [...findings, await handOver(context, values.socket ?? SOCKET, file, text)];
    const { paint } = context.output;
    context.output.result({ cluster: name, file, findings: all.map(toFindingJson) }, () => findingLines(all, paint));
    return hasFault(all) ? EXIT.unverified : EXIT.done;
  },
});

async function handOver({ output }: Context, socket: string, file: string, text: string): Promise<Finding> {
  try {
    await output.progress('loading the blocklists into HAProxy', () => replaceMap(socket, file, text));
    return ok(HAPROXY_CHECK, 'has loaded the new blocklist');
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return fault(HAPROXY_CHECK, `${error.message}; HAProxy will load ${file} when it next starts`, error.hint);
  }
}

function sourcesOf(refuse: EdgeConfig['refuse'], folder: string): readonly Source[] {
  if (refuse === undefined) return [];
  const { lists, countries } = refuse;
  const ageOf = async (path: string): Promise<number> => (Date.now() - (await stat(path)).mtimeMs) / 1000;
  const sources = Object.entries(lists).map(([name, { file, oldest }]): Source => {
    const path = resolve(folder, file);
    return {
      name,
      oldest: parseDuration(oldest) ?? 0,
      read: async () => ({ ...readList(await readText(path, LARGEST_LIST)), age: await ageOf(path) }),
    };
  });
  if (countries === undefined) return sources;
  const path = resolve(folder, countries.database);
  const codes = new Set(countries.only ?? countries.not);
  const refused = countries.only === undefined ? 'these' : 'others';
  const read: Source['read'] = async () => {
    const database = await readBounded(path, LARGEST_DATABASE);
    const { networksOfCountries } = await import('../countries.ts');
    const networks = networksOfCountries(database, { codes, refused });
    return { networks, tooWide: [], strange: 0, isSweeping: false, isBare: false, age: await ageOf(path) };
  };
  return [...sources, { name: 'countries', oldest: parseDuration(countries.oldest) ?? 0, read }];
}
