import { stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { clusterOptions } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { renderFindings } from '../../cli/render-findings.ts';
import { chooseCluster } from '../../config/config.ts';
import { parseDuration } from '../../core/duration.ts';
import { EXIT, isQuorateError, QuorateError } from '../../core/errors.ts';
import { readFileWithLimit, readTextFile, replaceFile } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import {
  errorFinding,
  type Finding,
  hasErrorFinding,
  okFinding,
  toFindingJson,
} from '../../core/diagnostic-finding.ts';
import type { EdgeProxyConfig } from '../../config/haproxy-edge-proxy.ts';
import { parseBlocklist } from '../blocklist-parser.ts';
import {
  parseBlocklistMap,
  refreshBlocklists,
  BLOCKLIST_MAP_FILE,
  renderBlocklistMap,
  MAX_BLOCKLIST_MAP_BYTES,
  type BlocklistSource,
} from '../blocklist.ts';
import { replaceHaproxyMap } from '../haproxy-runtime-api.ts';

const HAPROXY_CHECK = { code: 'haproxy', subject: 'HAProxy' };

const DEFAULT_RUNTIME_SOCKET = '/run/haproxy/admin.sock';
const MAX_BLOCKLIST_BYTES = 64 << 20;
const MAX_COUNTRY_DATABASE_BYTES = 256 << 20;

/**
 * `quorate edge refresh`: loads the blocklists into the HAProxy on this machine. Exits with 5 if a list is stale or
 * invalid.
 */
export const command = defineCommand({
  options: {
    cluster: clusterOptions.cluster,
    file: { value: 'FILE', description: `HAProxy's blocklist map file (default: ${BLOCKLIST_MAP_FILE})` },
    socket: { value: 'PATH', description: `HAProxy's Runtime API socket (default: ${DEFAULT_RUNTIME_SOCKET})` },
  },
  examples: [
    {
      command: 'quorate edge refresh',
      text: 'run from a timer on each proxy; exits 5 if a blocklist is stale or invalid',
    },
  ],
  async run(context, values) {
    const config = await context.config();
    if (config === undefined) throw new QuorateError('cluster-unknown', 'no quorate.yaml found');
    const { name } = chooseCluster(config, values.cluster);
    const sources = listBlocklistSources(config.edge[name]?.refuse, config.folder);
    if (sources.length === 0) {
      throw new QuorateError('usage', `quorate.yaml configures no blocklist for the edge proxy of ${name}`, {
        hint: `Add lists or countries to edge.${name}.refuse in quorate.yaml. See docs/edge.md.`,
      });
    }
    const file = resolve(context.cwd, values.file ?? BLOCKLIST_MAP_FILE);
    const previous = parseBlocklistMap(
      await readTextFile(file, MAX_BLOCKLIST_MAP_BYTES).catch((error: unknown) => {
        if (isQuorateError(error, 'file-missing')) return '';
        throw error;
      }),
    );
    const { refused, findings } = await context.output.progress('reading the blocklists', () =>
      refreshBlocklists(sources, previous),
    );
    const text = renderBlocklistMap(refused);
    await ensurePrivateFolder(dirname(file));
    await replaceFile(file, text);
    const allFindings = [
      ...findings,
      await loadIntoHaproxy(context, values.socket ?? DEFAULT_RUNTIME_SOCKET, file, text),
    ];
    const { paint } = context.output;
    context.output.result({ cluster: name, file, findings: allFindings.map(toFindingJson) }, () =>
      renderFindings(allFindings, paint),
    );
    return hasErrorFinding(allFindings) ? EXIT.unverified : EXIT.done;
  },
});

async function loadIntoHaproxy(
  { output }: CommandContext,
  socket: string,
  file: string,
  text: string,
): Promise<Finding> {
  try {
    await output.progress('loading the blocklists into HAProxy', () => replaceHaproxyMap(socket, file, text));
    return okFinding(HAPROXY_CHECK, 'has loaded the new blocklist');
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return errorFinding(HAPROXY_CHECK, `${error.message}; HAProxy will load ${file} when it next starts`, error.hint);
  }
}

function listBlocklistSources(refuse: EdgeProxyConfig['refuse'], folder: string): readonly BlocklistSource[] {
  if (refuse === undefined) return [];
  const { lists, countries } = refuse;
  const readAgeSeconds = async (path: string): Promise<number> => (Date.now() - (await stat(path)).mtimeMs) / 1000;
  const sources = Object.entries(lists).map(([name, { file, oldest }]): BlocklistSource => {
    const path = resolve(folder, file);
    return {
      name,
      maxAgeSeconds: parseDuration(oldest) ?? 0,
      read: async () => ({
        ...parseBlocklist(await readTextFile(path, MAX_BLOCKLIST_BYTES)),
        ageSeconds: await readAgeSeconds(path),
      }),
    };
  });
  if (countries === undefined) return sources;
  const path = resolve(folder, countries.database);
  const codes = new Set(countries.only ?? countries.not);
  const refused = countries.only === undefined ? 'these' : 'others';
  const read: BlocklistSource['read'] = async () => {
    const database = await readFileWithLimit(path, MAX_COUNTRY_DATABASE_BYTES);
    const { listBlockedCountryNetworks } = await import('../country-blocklist.ts');
    const networks = listBlockedCountryNetworks(database, { codes, refused });
    return {
      networks,
      tooWide: [],
      invalidCount: 0,
      isSweeping: false,
      isBare: false,
      ageSeconds: await readAgeSeconds(path),
    };
  };
  return [...sources, { name: 'countries', maxAgeSeconds: parseDuration(countries.oldest) ?? 0, read }];
}
