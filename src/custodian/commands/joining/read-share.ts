import type { CommandContext } from '../../../cli/command-context.ts';
import { showRecoverableError } from '../../../cli/terminal/passphrase-prompts.ts';
import { rethrowUnexpected } from '../../../core/errors.ts';
import { readFileWithLimit } from '../../../core/files/files.ts';
import type { Secret } from '../../../core/secret.ts';
import { findCustodianShare } from '../../store/share-store.ts';
import { validateShareAgainstRoster } from '../../../ceremony-protocol/roster/validate-share.ts';
import { type Roster, countShares } from '../../../ceremony-protocol/roster/schema.ts';
import { parseShare, type Share } from '../../../ceremony-protocol/shares/share.ts';
import { readShareFromPromptedPath, readShareSource, type ShareSource } from '../../cli/share-sources.ts';
import type { JoiningCustodian } from './identify-custodian.ts';
import { findRosterEntryByCustodian } from '../../../ceremony-protocol/roster/roster.ts';
import type { ShareOrigin } from '../../decision/facts.ts';

/** Error codes for which prompting again does not help. */
const NON_RETRYABLE_CODES = new Set<string>(['cancelled', 'deadline-passed', 'terminal-needed', 'bug']);

const SHARE_PROMPT_LABELS: Readonly<Record<ShareOrigin, string>> = {
  current: 'share',
  previous: 'share of an earlier generation',
  new: 'new share',
  unlisted: 'share',
};

export interface RequestedShare {
  readonly roster: Roster;
  readonly otherRosters: readonly Roster[];
  /** The names of the cluster to which the share would go, from the custodian's own configuration. */
  readonly clusterNames: readonly string[];
  readonly origin: ShareOrigin;
}

/** Reads the custodian's share from the share store, the named file or a prompt. */
export class CustodianShareReader {
  readonly #context: CommandContext;
  readonly #participant: JoiningCustodian;
  readonly #source: ShareSource | undefined;
  /** Shares entered at a prompt, by fingerprint. A rotation requests the old share twice. */
  readonly #enteredShares = new Map<string, Secret>();

  constructor(context: CommandContext, participant: JoiningCustodian, source?: ShareSource) {
    this.#context = context;
    this.#participant = participant;
    this.#source = source;
  }

  /**
   * Reads the share only from `source`.
   * @throws as `validateShareAgainstRoster` if it holds a different share.
   */
  async readNamed(source: ShareSource, request: RequestedShare): Promise<Share> {
    const { signal } = this.#context;
    return this.#parseAndValidate(
      await readShareSource(this.#context, this.#participant.gpg, source, { signal }),
      request,
    );
  }

  /** Returns the share that the roster lists for the custodian. The caller wipes it. */
  async read(request: RequestedShare): Promise<Share> {
    const { home, name, keys } = this.#participant;
    const entered = this.#enteredShares.get(this.#fingerprint(request));
    if (entered !== undefined) return this.#parseAndValidate(entered.clone(), request);
    const found = await findCustodianShare(home, request.roster, name);
    // Rosters are public: the administrator of one cluster could list the custodian's share of another.
    const stored = found !== undefined && request.clusterNames.includes(found.cluster) ? found : undefined;
    const source = this.#source;
    let attempt = (): Promise<Share> => this.#prompt(request);
    if (stored !== undefined) {
      attempt = async () => this.#parseAndValidate(await keys.decrypt(await readFileWithLimit(stored.file)), request);
    } else if (source !== undefined) attempt = () => this.readNamed(source, request);
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        rethrowUnexpected(error);
        const { prompts } = this.#context;
        if (!prompts.interactive || NON_RETRYABLE_CODES.has(error.code)) throw error;
        showRecoverableError(this.#context, error);
        const retriesStored = stored !== undefined && (await prompts.confirm('Try your stored share again?'));
        if (!retriesStored) attempt = () => this.#prompt(request);
      }
    }
  }

  wipe(): void {
    for (const text of this.#enteredShares.values()) text.wipe();
    this.#enteredShares.clear();
  }

  async #prompt(request: RequestedShare): Promise<Share> {
    const { prompts, cwd, signal } = this.#context;
    const { name, gpg } = this.#participant;
    prompts.quiet(true);
    const shareLabel = SHARE_PROMPT_LABELS[request.origin];
    let text = await prompts.secret(`${name}, your ${shareLabel} (hidden; leave it empty to give a file)`, {
      instead: '--share-file FILE',
    });
    if (text.length === 0) {
      const file = await prompts.text('File with the share, or your PGP file', { expects: { path: cwd } });
      text = await readShareFromPromptedPath(this.#context, gpg, file, { signal });
    }
    const copy = text.clone();
    try {
      const share = this.#parseAndValidate(text, request);
      this.#enteredShares.set(this.#fingerprint(request), copy.clone());
      return share;
    } finally {
      copy.wipe();
    }
  }

  /** Parses `text` and checks the share against the roster. Wipes `text`. */
  #parseAndValidate(text: Secret, { roster, otherRosters }: RequestedShare): Share {
    let share: Share | undefined;
    try {
      share = parseShare(text, { single: countShares(roster) === 1 });
      validateShareAgainstRoster(share, { roster, others: otherRosters, expectedHolder: this.#participant.name });
      return share;
    } catch (error) {
      share?.bytes.wipe();
      throw error;
    } finally {
      text.wipe();
    }
  }

  #fingerprint({ roster }: RequestedShare): string {
    return findRosterEntryByCustodian(roster, this.#participant.name)?.fingerprint.sha256 ?? '';
  }
}
