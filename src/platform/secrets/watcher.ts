/**
 * Reloads secrets when their files change.
 *
 *   loaded ─ a file changes ─► settling ─ no change for one poll ─► loaded
 *                                             └─► unusable: the old secret stays, and each poll retries
 *
 * It polls, because the kubelet renews a secret by moving a link above its files, and some file systems send
 * no events.
 */
import { type Stats, statSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { Log } from '../log.ts';

/** How often their files are checked. A change is loaded once it has lasted this long, so that a writer can finish. */
const SECRET_POLL_MS = 1_000;

/** The expiry time of certificates in ms since the epoch, by the label that they get in metrics. */
export type Expiries = Readonly<Record<string, number>>;

interface Loaded {
  readonly expiries?: Expiries;
  /** For the log. */
  readonly fields?: object;
}

export interface Secret {
  /** Its label in metrics. */
  readonly name: string;
  /** Its name in the log. */
  readonly title: string;
  /** What a failed reload means, for the log. */
  readonly afterFailure?: string;
  readonly paths: readonly string[];
  /** What was read at startup. Without it, the first poll loads the secret. */
  readonly initial?: { readonly version: string; readonly expiries?: Expiries };
  /** Reads the files, and puts them to use. @throws Error if they are unusable */
  load(): Loaded | Promise<Loaded>;
}

interface State {
  /** The version of the files that is in use. */
  loaded: string | undefined;
  /** The version at the previous poll. */
  seen: string | undefined;
  /** The last failure, so that a retry doesn't log it again. */
  failure: string | undefined;
  failures: number;
  expiries: Expiries;
}

/** A pipe can be read only once, so it never counts as changed. */
const PIPE = 'pipe';

function versionFrom(files: readonly (Stats | undefined)[]): string {
  if (files.some((file) => file?.isFIFO() || file?.isSocket())) return PIPE;
  return files.map((file) => file && [file.ino, file.size, file.mtimeMs, file.ctimeMs].join()).join(' ');
}

/** Returns a string that changes with the files. Call it before reading them, or a change in between is lost. */
export function versionOf(paths: readonly string[]): string {
  try {
    return versionFrom(paths.map((path) => statSync(path)));
  } catch {
    // Reading the files says why.
    return '';
  }
}

export class SecretWatcher {
  private readonly log: Log<'info' | 'error'>;
  private readonly secrets: () => readonly Secret[];
  private readonly states = new Map<string, State>();
  private polling: Promise<void> = Promise.resolve();
  private isStopped = false;

  /** @param secrets is called for each poll, because shards and token issuers come and go */
  constructor(secrets: () => readonly Secret[], log: Log<'info' | 'error'>) {
    this.secrets = secrets;
    this.log = log;
  }

  /** Resolves after the first poll. */
  async start(): Promise<void> {
    await this.poll();
    if (!this.isStopped) setTimeout(() => void this.start(), SECRET_POLL_MS).unref();
  }

  stop(): void {
    this.isStopped = true;
  }

  /** @param isForced load all secrets at once, whether or not they have changed */
  poll(isForced = false): Promise<void> {
    this.polling = this.polling.then(async () => {
      for (const secret of this.secrets()) await this.check(secret, isForced);
    });
    return this.polling;
  }

  report(): { name: string; failures: number; expiries: Expiries }[] {
    return this.secrets().map((secret) => ({ name: secret.name, ...this.stateOf(secret) }));
  }

  private stateOf({ name, initial }: Secret): State {
    const { version, expiries = {} } = initial ?? {};
    if (!this.states.has(name))
      this.states.set(name, { loaded: version, seen: version, failure: undefined, failures: 0, expiries });
    return this.states.get(name)!;
  }

  private async check(secret: Secret, isForced: boolean): Promise<void> {
    const state = this.stateOf(secret);
    // If a file is inaccessible, `load` says why.
    const version = versionFrom(
      await Promise.all(secret.paths.map((path) => stat(path).catch(() => undefined))),
    );
    const isFirst = state.seen === undefined;
    const isDue = isFirst || (version === state.seen && version !== state.loaded);
    state.seen = version;
    if (this.isStopped || version === PIPE || !(isDue || isForced)) return;
    try {
      const { expiries = {}, fields } = await secret.load();
      Object.assign(state, { loaded: version, failure: undefined, expiries });
      if (!isFirst) this.log.info({ ...fields }, `${secret.title} reloaded`);
    } catch (error) {
      const { message } = error as Error;
      const { title, afterFailure = 'the old one stays in use' } = secret;
      if (isForced || message !== state.failure)
        this.log.error({}, `${title} not reloaded, ${afterFailure}: ${message}`);
      state.failure = message;
      state.failures++;
    }
  }
}
