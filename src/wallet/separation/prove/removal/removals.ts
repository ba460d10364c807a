import { CAN } from '../../policy/parse.ts';
import type { Evaluator } from '../evaluator.ts';
import { pathKind, pathWith, shownPath } from '../paths.ts';
import { joinTrails, type Open, type Step } from '../trail.ts';
import type { Credential, World } from '../world.ts';
import { listRemainders } from './remainders.ts';
import type { Link } from './requests.ts';
import { listRoutes, type Route } from './routes.ts';

/**
 * Tracks, during one search, the credentials that a deny or a more specific rule restricts, and the credentials that can
 * edit policies, identities or roles. Either kind can be found first.
 */
export class Removals {
  readonly #world: World;
  readonly #evaluator: Evaluator;
  readonly #onFound: (open: Open) => void;
  readonly #editors: Open[] = [];
  readonly #restricted: { readonly open: Open; routes?: readonly Route[] }[] = [];
  /** The steps that break a link, by the link's id. */
  readonly #trails = new Map<string, readonly Step[]>();
  /** Results of this class: their originals are reduced again, so they need not be. */
  readonly #reduced = new WeakSet<Credential>();

  constructor(world: World, evaluator: Evaluator, onFound: (open: Open) => void) {
    this.#world = world;
    this.#evaluator = evaluator;
    this.#onFound = onFound;
  }

  add(open: Open): void {
    const { credential } = open;
    const isEditor = this.#evaluator.findings(credential).some(({ effect }) => effect.kind === 'edits');
    if (isEditor) this.addEditor(open);
    if (this.#reduced.has(credential) || !this.#evaluator.isRestricted(credential)) return;
    const entry = { open };
    this.#restricted.push(entry);
    if (this.#editors.length === 0) return;
    this.#tryEditors(entry, this.#editors);
    this.#reduce(entry);
  }

  addEditor(editor: Open): void {
    this.#editors.push(editor);
    const found = new Set(this.#restricted.flatMap((entry) => this.#tryEditors(entry, [editor])));
    for (const entry of this.#restricted) {
      if (this.#routesOf(entry).some(({ links }) => links.some(({ id }) => found.has(id)))) this.#reduce(entry);
    }
  }

  #routesOf(entry: { readonly open: Open; routes?: readonly Route[] }): readonly Route[] {
    const { credential } = entry.open;
    entry.routes ??= listRoutes(this.#world, credential).filter(({ kind, id }) =>
      kind === 'token' || kind === 'identity'
        ? this.#evaluator.speaking([id]).length > 0
        : kind === 'entity' || this.#evaluator.usesTemplates(credential),
    );
    return entry.routes;
  }

  /** Returns the ids of the links that were not known to be breakable before. */
  #tryEditors(entry: { readonly open: Open }, editors: readonly Open[]): readonly string[] {
    const found: string[] = [];
    for (const link of this.#routesOf(entry).flatMap(({ links }) => links)) {
      for (const { credential, trail } of editors) {
        if (this.#trails.has(link.id)) break;
        const step = findBreakingStep(this.#evaluator, credential, link);
        if (step === undefined) continue;
        this.#trails.set(link.id, [...trail, step]);
        found.push(link.id);
      }
    }
    return found;
  }

  #reduce(entry: { readonly open: Open }): void {
    const { credential, trail } = entry.open;
    const canBreak = ({ id }: Link): boolean => this.#trails.has(id);
    for (const remainder of listRemainders(this.#world, credential, this.#routesOf(entry), canBreak)) {
      this.#reduced.add(remainder.credential);
      this.#onFound({
        credential: remainder.credential,
        trail: remainder.broken.reduce((all, { id }) => joinTrails(this.#trails.get(id) ?? [], all), trail),
      });
    }
  }
}

function findBreakingStep(evaluator: Evaluator, editor: Credential, link: Link): Step | undefined {
  for (const { path: pattern, bits, parameters } of link.listRequests()) {
    const kind = pathKind(pattern);
    for (const name of kind.open < 0 ? [''] : evaluator.names(editor, kind)) {
      const path = pathWith(kind, name);
      const rule = evaluator.allowsRequest(editor, path, bits, parameters);
      if (rule === undefined) continue;
      return { text: `${bits === CAN.delete ? 'deletes' : 'writes'} ${shownPath(path)}, which ${link.effect}`, rule };
    }
  }
  return undefined;
}
