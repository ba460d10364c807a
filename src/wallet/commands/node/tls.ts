import { resolve } from 'node:path';
import { defineCommand } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { errorFinding, type Finding, hasErrorFinding, okFinding } from '../../../core/diagnostic-finding.ts';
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
  loadMpcNodePrivateKeys,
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
      text: 'print the certificate and key as JSON, instead of writing files',
    },
    {
      command: 'quorate node tls treasury --check',
      text: "check each node's root certificate in quorate.yaml, and show its expiry",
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
    const loadedWallet = await loadWalletFromOptionsOrConfig(context, name, values);
    if (root === true) return createRoot(context, loadedWallet, values, values.name ?? []);
    if (check === true) return checkWalletTls(context, loadedWallet, values, output);
    const node = resolveNodeName(context, values.node);
    const secretOutput = output === STANDARD_OUTPUT ? await context.secretOutput() : undefined;
    secretOutput?.refuseTerminal();
    const issueCertificate = await prepareTlsIssuer(context, loadedWallet, node, output ?? '');
    const { keys, close } = await loadMpcNodePrivateKeys(context, loadedWallet, values);
    try {
      const issued = await issueCertificate(keys.signer);
      if (issued instanceof Secret) {
        await secretOutput?.write(issued);
        issued.wipe();
        return undefined;
      }
      const expires = issued.toISOString();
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
  loadedWallet: WalletWithConfig,
  node: string,
  folder: string,
): Promise<(signer: NodeSigner) => Promise<Date | Secret>> {
  const [{ loadNodeTrustRoots }, { issueNodeTlsJson, writeNodeTlsFiles }] = await Promise.all([
    import('../../tls/root-certificate.ts'),
    import('../../tls/node-certificate.ts'),
  ]);
  const trustRoots = await loadNodeTrustRoots(loadedWallet.wallet, loadedWallet.tlsRoots, node);
  return async (signer) => {
    if (folder === STANDARD_OUTPUT) return issueNodeTlsJson(loadedWallet.wallet.name, trustRoots, signer);
    const path = resolve(context.cwd, folder);
    const expires = await writeNodeTlsFiles(path, loadedWallet.wallet.name, trustRoots, signer);
    if (!isFolderOnTmpfs(path))
      context.output.warn(`${folder} is on a disk, where the private key may persist: use a folder under /run`);
    return expires;
  };
}

async function createRoot(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  values: MpcNodeOptionValues,
  names: readonly string[],
): Promise<undefined> {
  const { isHostName, createNodeRootCertificate } = await import('../../tls/root-certificate.ts');
  if (!names.every(isHostName)) throw new QuorateError('usage', '--name takes a host name in lower case');
  const node = resolveNodeName(context, values.node);
  getShareLocation(loadedWallet, node);
  const { keys, close } = await loadMpcNodePrivateKeys(context, loadedWallet, values);
  try {
    const tlsRoot = await createNodeRootCertificate(loadedWallet.wallet.name, node, keys.signer, names);
    context.output.result({ wallet: loadedWallet.wallet.name, node, tlsRoot }, () => [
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

interface TlsFinding extends Finding {
  readonly node: string;
  /** The details of a certificate that was verified. */
  readonly certificate?: { readonly names: readonly string[]; readonly expires: string };
}

/** Converts a finding to the JSON of `node tls --check`, in which only a problem has a message. */
function toTlsFindingJson({ node, certificate, severity, message }: TlsFinding): object {
  return { node, ...certificate, ...(severity === 'ok' ? {} : { fault: message }) };
}

function validCertificateFinding(code: string, node: string, names: readonly string[], expires: string): TlsFinding {
  return { ...okFinding(code, `valid until ${expires}: ${names.join(', ')}`), node, certificate: { names, expires } };
}

async function checkWalletTls(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  values: MpcNodeOptionValues,
  output: string | undefined,
): Promise<number | undefined> {
  const { wallet, tlsRoots } = loadedWallet;
  const findings = await Promise.all(
    [...wallet.nodes].map(([node, key]) => checkTlsRoot(wallet.name, node, key, tlsRoots.get(node))),
  );
  if (!hasErrorFinding(findings)) findings.push(...(await checkTlsFiles(context, loadedWallet, values, output)));
  const { paint } = context.output;
  context.output.result({ wallet: wallet.name, findings: findings.map(toTlsFindingJson) }, () =>
    formatTable(
      findings.map(({ severity, node, message }) => [
        severity === 'ok' ? paint.good('good') : paint.bad('WRONG'),
        node,
        message,
      ]),
    ),
  );
  return hasErrorFinding(findings) ? EXIT.unverified : undefined;
}

async function checkTlsRoot(wallet: string, node: string, key: string, text: string | undefined): Promise<TlsFinding> {
  if (text === undefined)
    return { ...errorFinding('root-missing', 'has no TLS root certificate (tls-root) in quorate.yaml'), node };
  const { verifyNodeRootCertificate } = await import('../../tls/root-certificate.ts');
  try {
    const { names, expires } = await verifyNodeRootCertificate(wallet, node, key, text);
    const expiry = expires.toISOString();
    const finding = validCertificateFinding('root', node, names, expiry);
    const expiresSoon = expires.getTime() - Date.now() < ROOT_EXPIRY_WARNING_MS;
    if (!expiresSoon) return finding;
    const message = `its root certificate expires at ${expiry}: create a new root with quorate node tls --root`;
    return { ...finding, ...errorFinding('root-expiry', message) };
  } catch (error) {
    if (isQuorateError(error, 'signature-invalid')) return { ...errorFinding('root-invalid', error.message), node };
    throw error;
  }
}

/** Checks that the nodes' host names do not overlap and, if `output` is given, this node's certificate files. */
async function checkTlsFiles(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  values: MpcNodeOptionValues,
  output: string | undefined,
): Promise<readonly TlsFinding[]> {
  const { loadNodeTrustRoots } = await import('../../tls/root-certificate.ts');
  const [firstNode = ''] = loadedWallet.wallet.nodes.keys();
  const node = output === undefined ? firstNode : resolveNodeName(context, values.node);
  const trustRoots = await loadNodeTrustRoots(loadedWallet.wallet, loadedWallet.tlsRoots, node).catch(
    (error: unknown) => {
      if (isQuorateError(error, 'policy')) return error;
      throw error;
    },
  );
  if (trustRoots instanceof QuorateError) return [{ ...errorFinding('trust-roots', trustRoots.message), node: 'all' }];
  if (output === undefined) return [];
  const { checkNodeTlsFiles } = await import('../../tls/node-certificate.ts');
  const key = loadedWallet.wallet.nodes.get(node) ?? '';
  const { problems, expires } = await checkNodeTlsFiles(resolve(context.cwd, output), key, trustRoots);
  if (problems.length > 0) return problems.map((problem) => ({ ...problem, node }));
  return [validCertificateFinding('certificate', node, [`the files in ${output}`], expires?.toISOString() ?? '')];
}
