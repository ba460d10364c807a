import { assertFault } from '../core/errors.ts';
import type { PinSource, TokenSettings } from './kms/configuration.ts';
import { isCredential } from './kms/pin.ts';
import type { RemoteLibrary } from './pkcs11/remote.ts';
import type { Token } from './pkcs11/token.ts';
import type { RemoteSession } from './pkcs11/wire.ts';
import { factsOf, may, type ServerUser } from './access.ts';
import { findKey, type JudgedKey } from './seal-keys.ts';
import { fault, type Finding, ok, warning, namedCheck, type CheckId } from '../core/finding.ts';
import { pinWarning } from './login.ts';
import { findSealKey, findSealToken, readSealPin, type SealTools } from './seal-token.ts';
import type { ServerSeal } from './server-config.ts';
import { tryKey } from './trial.ts';

const PIN_CHECK = { code: 'pin', subject: 'PIN' };

export interface ExamineTools extends SealTools {
  /** The user that the server runs as, where it was told. */
  readonly user: ServerUser | undefined;
}

const ROUNDS = 3;

/**
 * Looks at one token of a seal as the server will need it: library, token, PIN, key, and a few round trips. The PIN is
 * tried once, and not at all on the last try; after a PIN that was refused the server must not be started.
 * @param own what there is to it where the seal is one that the server brings.
 * @returns what was found, in the order of the look.
 */
export async function examineToken(
  settings: TokenSettings,
  tools: ExamineTools,
  own?: ServerSeal,
): Promise<readonly Finding[]> {
  const about = namedCheck('token', settings.name);
  const findings: Finding[] = [];
  try {
    findings.push(...(await examineFile('library', settings.lib, tools)));
    const library = await tools.open(settings.lib);
    try {
      const { manufacturer, version } = await library.info();
      findings.push(ok('library', `${settings.lib} (${manufacturer} ${version})`));
      const { label, serial } = settings;
      const token = await findSealToken(library, settings);
      findings.push(ok(about, `serial ${token.serial}, ${token.model}, firmware ${token.firmware}`));
      if (serial === undefined && label === undefined) {
        findings.push(
          warning(
            about,
            'it is identified by its slot number, which can change',
            'Use token_label instead, ideally with serial.',
          ),
        );
      }
      findings.push(...(await examinePin(settings.pin, tools, own)));
      const near = pinWarning(token, { lastTry: false });
      if (near !== undefined) findings.push(warning(about, near));
      findings.push(...(await examineKey(library, token, settings, tools, own)));
    } finally {
      library.close();
    }
  } catch (error) {
    assertFault(error);
    const { user } = tools;
    const as = user === undefined ? '' : `for ${user.name}: `;
    // A library shows no tokens to somebody who may not open their files or devices, or does not start.
    const isHidden = user !== undefined && ['hsm-token-missing', 'hsm-library-invalid'].includes(error.code);
    const rights = isHidden
      ? ` If it works for you, check that ${user.name} can access the token's files and devices.`
      : '';
    const isToCome = own?.generates === true && error.code === 'hsm-key-missing';
    const toCome = isToCome ? ' A new server creates it when it is initialised (generate_key).' : '';
    findings.push({
      ...fault(about, `${as}${error.message} [${error.code}]`, `${error.hint ?? ''}${rights}${toCome}` || undefined),
      error: error.code,
    });
  }
  return findings;
}

async function examineFile(about: CheckId, path: string, { user }: ExamineTools): Promise<Finding[]> {
  const file = await factsOf(path);
  if (file === undefined || user === undefined || may('read', file, user)) return [];
  return [
    fault(about, `${user.name} cannot read ${path}`, `Give the user read access, or add the user to the file's group.`),
  ];
}

async function examinePin(
  source: PinSource,
  { user, env }: ExamineTools,
  own: ServerSeal | undefined,
): Promise<Finding[]> {
  if (source.kind !== 'file') {
    const where =
      source.kind === 'environment' ? `the server's environment (${source.name})` : 'the configuration, or BAO_HSM_PIN';
    // Such a server reads no file; of a PIN in its configuration the check of that has warned.
    if (own !== undefined) return source.kind === 'environment' ? [ok(PIN_CHECK, `read from ${where}`)] : [];
    return [
      warning(PIN_CHECK, `read from ${where}`, 'Use pin_file, preferably with a systemd credential: a file is safer.'),
    ];
  }
  const file = await factsOf(source.path);
  // Whoever reads the PIN next says so where there is none.
  if (isCredential(source.path, env))
    return file === undefined ? [] : [ok(PIN_CHECK, `${source.path}, a systemd credential`)];
  if (file === undefined) {
    return [
      fault(
        PIN_CHECK,
        `${source.path} does not exist, or is not visible to you`,
        "Run this as root, or as the server's user.",
      ),
    ];
  }
  if ((file.mode & 0o007) !== 0)
    return [fault(PIN_CHECK, `${source.path} is world-readable`, `chmod 600 ${source.path}`)];
  if (user !== undefined && !may('read', file, user)) {
    return [fault(PIN_CHECK, `${user.name} cannot read ${source.path}`, `chown ${user.name} ${source.path}`)];
  }
  return [ok(PIN_CHECK, `${source.path} (mode ${(file.mode & 0o777).toString(8)})`)];
}

async function examineKey(
  library: RemoteLibrary,
  token: Token,
  settings: TokenSettings,
  tools: ExamineTools,
  own: ServerSeal | undefined,
): Promise<Finding[]> {
  const { oaepHash, mechanism, allowExtractable, encryptOnToken } = settings;
  const pin = readSealPin(settings, tools);
  try {
    return await library.withSession(token, {}, async (session) => {
      const key = await findSealKey(library, session, token, pin, settings);
      const about = namedCheck('key', key.label);
      const findings = key.faults
        .filter(({ severity }) => severity === 'warning' || allowExtractable)
        .map(({ text }) => warning(about, text));
      if (key.mechanisms.length === 0 && allowExtractable) return findings;
      if (own?.untried !== undefined) return [...findings, ...(await examineUntried(session, key, own))];
      if (mechanism !== undefined && key.mechanisms.length > 0 && !key.mechanisms.includes(mechanism)) {
        return [...findings, fault(about, `it is an ${key.type} key, but the seal needs ${mechanism}`)];
      }
      const { encrypt, decrypt } = await tryKey(library, session, key, { rounds: ROUNDS, oaepHash, encryptOnToken });
      const times = `encrypt ${encrypt.median.toFixed(2)} ms, decrypt ${decrypt.median.toFixed(2)} ms`;
      return [
        ...findings,
        ok(about, `${key.type}, id ${key.id}: encrypts and decrypts, and refuses tampered ciphertexts; ${times}`),
      ];
    });
  } finally {
    pin.wipe();
  }
}

/** Of keys that quorate cannot try only that they are there, and fit by their attributes. */
async function examineUntried(
  session: RemoteSession,
  key: JudgedKey,
  { untried, hmacKey }: ServerSeal,
): Promise<Finding[]> {
  const about = namedCheck('key', key.label);
  const unfit = key.faults.filter(({ severity }) => severity === 'unfit').map(({ text }) => fault(about, text));
  const there = ok(about, `${key.type}, id ${key.id}; quorate cannot test ${untried ?? ''}`);
  const findings = unfit.length > 0 ? unfit : [there];
  if (hmacKey === undefined) return findings;
  const { label, type, id } = await findKey(session, hmacKey);
  return [...findings, ok(namedCheck('key', label), `${type}, id ${id}, for the HMAC; not tested`)];
}
