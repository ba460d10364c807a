import { resolve } from 'node:path';
import { defineCommand } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { EXIT, isQuorateError, QuorateError } from '../../../core/errors.ts';
import { formatTable } from '../../../core/text-layout.ts';
import { Secret } from '../../../core/secret.ts';
import { isFolderOnTmpfs } from '../../shares/exec-with-shares.ts';
import type { NodeSigner } from '../../shares/signing.ts';
import { loadWalletFromOptionsOrConfig } from '../shares/wallet-options-without-config-file.ts';
import {
  type WalletWithConfig,
  resolveNodeName,
  nodeOptions,
  type MpcNodeOptionValues,
  openNodeKeys,
  getShareLocation,
  walletOptions,
} from '../../cli/load-wallet.ts';

/**
 * `quorate node tls WALLET`: manages the certificates with which a wallet's nodes trust each other, without a common
 * CA.
 */
export const command = defineCommand({
  arguments: [{ name: 'WALLET', description: 'name of a wallet in quorate.yaml' }],
  options: {
    ...nodeOptions,
    ...walletOptions,
    root: { description: "create this MPC node's TLS root certificate, and show what to add to quorate.yaml" },
    name: {
      value: 'HOST',
      repeat: true,
      description: 'with --root: a host name that other nodes use to reach this node; can be repeated',
    },
    output: {
      value: 'DIR',
      description:
        "write a new certificate, its key and the other nodes' root certificates to this folder; " +
        'a dash (-) writes them to standard output, as JSON',
    },
    check: { description: 'check the pinned root certificates, and the files in --output; exit 5 on a problem' },
  },
  examples: [
    {
      command: 'quorate node tls treasury --node north --root',
      text: 'create the TLS root certificate; run once on each MPC node',
    },
    {
      command: 'quorate node tls treasury --node north --output /run/quorate-tls',
      text: 'renew the certificate, for example from a timer',
    },
    {
      command: 'quorate node tls treasury --output -',
      text: 'print the certificate and key as JSON, for a program that does not use files',
    },
    {
      command: 'quorate node tls treasury --check',
      text: "check that quorate.yaml has every node's root certificate, and show when they expire",
    },
  ],
  async run(context, values, [name = '']) {
    const { root, check, output } = values;
    if (root === true ? check === true || output !== undefined : check !== true && output === undefined) {
      throw new QuorateError(
        'usage',
        root === true
          ? '--root cannot be combined with --output or --check'
          : 'no action specified: use --root, --output DIR or --check',
      );
    }
    if (check === true && output === STANDARD_OUTPUT)
      throw new QuorateError('usage', 'with --check, --output must be a folder');
    if (values.name !== undefined && root !== true) throw new QuorateError('usage', '--name requires --root');
    const known = await loadWalletFromOptionsOrConfig(context, name, values);
    if (root === true) return createRoot(context, known, values, values.name ?? []);
    if (check === true) return checkWalletTls(context, known, values, output);
    const node = resolveNodeName(context, values.node);
    const direct = output === STANDARD_OUTPUT ? await context.secretOutput() : undefined;
    direct?.refuseTerminal();
    const make = await prepareTlsIssuer(context, known, node, output ?? '');
    const { keys, close } = await openNodeKeys(context, known, values);
    try {
      const made = await make(keys.signer);
      if (made instanceof Secret) {
        await direct?.write(made);
        made.wipe();
        return undefined;
      }
      const expires = made.toISOString();
      context.output.result({ wallet: name, node, folder: output, expires }, () => [
        `${node} has a new certificate in ${output ?? ''}, valid until ${expires}`,
      ]);
      return undefined;
    } finally {
      close();
    }
  },
});

/** The `--output` value for programs that must not have a key in any file system. */
const STANDARD_OUTPUT = '-';

/**
 * Verifies the node's trusted roots, and returns a function that issues its certificate once its keys are open. That
 * function writes the files and returns the expiry. If `folder` is `-`, it returns their content as JSON, which the
 * caller wipes.
 */
export async function prepareTlsIssuer(
  context: CommandContext,
  known: WalletWithConfig,
  node: string,
  folder: string,
): Promise<(signer: NodeSigner) => Promise<Date | Secret>> {
  const [{ loadNodeTrustRoots }, { issueNodeTlsJson, writeNodeTlsFiles }] = await Promise.all([
    import('../../tls/root-certificate.ts'),
    import('../../tls/node-certificate.ts'),
  ]);
  const trust = await loadNodeTrustRoots(known.wallet, known.tlsRoots, node);
  return async (signer) => {
    if (folder === STANDARD_OUTPUT) return issueNodeTlsJson(known.wallet.name, trust, signer);
    const path = resolve(context.cwd, folder);
    const expires = await writeNodeTlsFiles(path, known.wallet.name, trust, signer);
    if (!isFolderOnTmpfs(path))
      context.output.warn(`${folder} is on a disk, where the private key may persist: use a folder under /run`);
    return expires;
  };
}

async function createRoot(
  context: CommandContext,
  known: WalletWithConfig,
  values: MpcNodeOptionValues,
  names: readonly string[],
): Promise<undefined> {
  const { isHostName, createNodeRootCertificate } = await import('../../tls/root-certificate.ts');
  if (!names.every(isHostName)) throw new QuorateError('usage', '--name takes a host name in lower case');
  const node = resolveNodeName(context, values.node);
  getShareLocation(known, node);
  const { keys, close } = await openNodeKeys(context, known, values);
  try {
    const tlsRoot = await createNodeRootCertificate(known.wallet.name, node, keys.signer, names);
    context.output.result({ wallet: known.wallet.name, node, tlsRoot }, () => [
      "add this line to the node's entry in quorate.yaml, on all the wallet's machines:",
      `tls-root: ${tlsRoot}`,
    ]);
    return undefined;
  } finally {
    close();
  }
}

/** A root that expires within this time is reported: all machines need its replacement before then. */
const ROOT_EXPIRY_WARNING_MS = 60 * 24 * 60 * 60 * 1000;

interface TlsFinding {
  readonly node: string;
  readonly names?: readonly string[];
  readonly expires?: string;
  /** The problem, if there is one. */
  readonly fault?: string;
}

async function checkWalletTls(
  context: CommandContext,
  known: WalletWithConfig,
  values: MpcNodeOptionValues,
  output: string | undefined,
): Promise<number | undefined> {
  const { wallet, tlsRoots } = known;
  const findings = await Promise.all(
    [...wallet.nodes].map(([node, key]) => checkTlsRoot(wallet.name, node, key, tlsRoots.get(node))),
  );
  if (findings.every(({ fault }) => fault === undefined))
    findings.push(...(await checkTlsFiles(context, known, values, output)));
  const { paint } = context.output;
  context.output.result({ wallet: wallet.name, findings }, () =>
    formatTable(
      findings.map(({ node, names = [], expires, fault }) => [
        fault === undefined ? paint.good('good') : paint.bad('WRONG'),
        node,
        fault ?? `valid until ${expires ?? ''}: ${names.join(', ')}`,
      ]),
    ),
  );
  return findings.some(({ fault }) => fault !== undefined) ? EXIT.unverified : undefined;
}

async function checkTlsRoot(wallet: string, node: string, key: string, text: string | undefined): Promise<TlsFinding> {
  if (text === undefined) return { node, fault: 'has no TLS root certificate (tls-root) in quorate.yaml' };
  const { verifyNodeRootCertificate } = await import('../../tls/root-certificate.ts');
  try {
    const { names, expires } = await verifyNodeRootCertificate(wallet, node, key, text);
    const known = { node, names, expires: expires.toISOString() };
    const soon = expires.getTime() - Date.now() < ROOT_EXPIRY_WARNING_MS;
    return soon
      ? {
          ...known,
          fault: `its root certificate expires at ${known.expires}: create a new root with quorate node tls --root`,
        }
      : known;
  } catch (error) {
    if (isQuorateError(error, 'signature-invalid')) return { node, fault: error.message };
    throw error;
  }
}

/** Checks that the nodes' host names do not overlap and, if `output` is given, this node's certificate files. */
async function checkTlsFiles(
  context: CommandContext,
  known: WalletWithConfig,
  values: MpcNodeOptionValues,
  output: string | undefined,
): Promise<readonly TlsFinding[]> {
  const { loadNodeTrustRoots } = await import('../../tls/root-certificate.ts');
  const [any = ''] = known.wallet.nodes.keys();
  const node = output === undefined ? any : resolveNodeName(context, values.node);
  const trust = await loadNodeTrustRoots(known.wallet, known.tlsRoots, node).catch((error: unknown) => {
    if (isQuorateError(error, 'policy')) return error;
    throw error;
  });
  if (trust instanceof QuorateError) return [{ node: 'all', fault: trust.message }];
  if (output === undefined) return [];
  const { checkNodeTlsFiles } = await import('../../tls/node-certificate.ts');
  const key = known.wallet.nodes.get(node) ?? '';
  const { faults, expires } = await checkNodeTlsFiles(resolve(context.cwd, output), key, trust);
  if (faults.length > 0) return faults.map((fault) => ({ node, fault }));
  return [{ node, names: [`the files in ${output}`], expires: expires?.toISOString() ?? '' }];
}
