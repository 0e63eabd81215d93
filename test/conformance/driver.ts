/**
 * Controls a client in another process. Each program in drivers/ reads one JSON command per line, runs the
 * commands concurrently, and writes `{ id, result }` or `{ id, error }` for each. What a command creates (a
 * client, a session, a lock, a group, a watch) is later named by the command's id, as `target`.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { hostname } from 'node:os';
import { join } from 'node:path';
import split from 'split2';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import type { LockHandle } from '../../src/client/index.ts';
import { TEST_SEED } from '../../harness/seed.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { buildJavaProgram, JAVA_DRIVER, QUICK_JAVA } from '../../harness/servers/programs/java.ts';
import { labelOf } from '../../src/client/process-owner.ts';
import {
  DRIVERS,
  ENV,
  goMissing,
  javaMissing,
  PYTHON,
  PYTHON_CLIENT,
  pythonMissing,
  run,
} from './toolchains.ts';

/** If it is set, only TypeScript runs, and each scene's own client routes by a map that is wrong at random. */
export const ROUTING = process.env['HOLDFAST_TEST_ROUTING'] || undefined;

const ALL_LANGUAGES = [
  { language: 'TypeScript', isMissing: false },
  { language: 'Python', isMissing: pythonMissing },
  { language: 'Python with asyncio', isMissing: pythonMissing },
  { language: 'Go', isMissing: goMissing },
  { language: 'Java', isMissing: javaMissing },
] as const;

/** `HOLDFAST_TEST_LANGUAGES=Python,Go` selects the languages whose names begin like that. */
const SELECTED = ROUTING ? ['TypeScript'] : (process.env['HOLDFAST_TEST_LANGUAGES'] ?? '').split(',');

export const LANGUAGES = ALL_LANGUAGES.filter(({ language }) =>
  SELECTED.some((start) => language.startsWith(start)),
);

export type Language = (typeof LANGUAGES)[number]['language'];

export interface ClientOptions {
  readonly urls: readonly string[];
  readonly clusterId?: string;
  readonly apiKey?: string;
  /** The client gets a function that reads its token from this file. */
  readonly tokenFile?: string;
  /** Node ignores it, and reads `NODE_EXTRA_CA_CERTS` at its start. */
  readonly caFile?: string;
  readonly timeoutMs?: number;
  readonly earlyRelease?: boolean;
  /** These two are only for TypeScript. */
  readonly transport?: 'http' | undefined;
  readonly routing?: string | undefined;
}

export interface LockOptions {
  readonly ttlMs?: number;
  readonly waitMs?: number;
  readonly lockDelayMs?: number;
  readonly maxHoldMs?: number;
  readonly shared?: boolean;
  readonly limit?: number;
  readonly permits?: number;
  readonly owner?: string;
  readonly metadata?: object;
}

export interface State {
  readonly name: string;
  readonly queueLength: number;
  readonly holders: readonly { owner: string; fencingToken: number }[];
}

export type Handle = LockHandle & { readonly pendingTtlMs?: number };

const GO_DRIVER = join(ROOT, 'build/clients/go-driver');
/** Long enough for any slow machine. Scenarios about timeouts set their own. */
const TIMEOUT_MS = 120_000;
const TTL_MS = 600_000;

let javaClassPath = '';

export async function buildDrivers(): Promise<void> {
  const runs = (wanted: Language): boolean =>
    LANGUAGES.some(({ language, isMissing }) => language === wanted && !isMissing);
  if (runs('Go')) await run(join(DRIVERS, 'go'), ['go', 'build', '-o', GO_DRIVER, '.']);
  if (runs('Java')) javaClassPath = await buildJavaProgram(JAVA_DRIVER);
}

const COMMANDS: Record<Language, readonly string[]> = {
  TypeScript: [process.execPath, join(DRIVERS, 'driver.mjs')],
  Python: [PYTHON, join(DRIVERS, 'driver.py'), 'threads'],
  'Python with asyncio': [PYTHON, join(DRIVERS, 'driver.py'), 'asyncio'],
  Go: [GO_DRIVER],
  Java: [...QUICK_JAVA, 'dev.holdfast.driver.Driver'],
};

export class Driver {
  readonly language: Language;
  stderr = '';
  private readonly child: ChildProcessWithoutNullStreams;
  private readonly open = new Map<number, (response: any) => void>();
  private readonly ended: Promise<unknown>;
  /** The response to every command once the process has ended. */
  private end: object | undefined;
  private lastId = 0;

  constructor(language: Language, caFile: string, variables: NodeJS.ProcessEnv = {}) {
    const [program, ...args] = COMMANDS[language];
    const env = {
      ...ENV,
      PYTHONPATH: join(PYTHON_CLIENT, 'src'),
      HOLDFAST_TEST_SEED: String(TEST_SEED),
      CLASSPATH: javaClassPath,
      NODE_EXTRA_CA_CERTS: caFile,
      HOLDFAST_OWNER: undefined,
      OTEL_SERVICE_NAME: undefined,
      ...variables,
    };
    this.language = language;
    this.child = spawn(program, args, { env });
    killAtExit(this.child);
    this.child.stderr.on('data', (chunk) => (this.stderr += chunk));
    this.child.stdin.on('error', () => undefined);
    // Unlike readline, this leaves a U+2028 in a name alone.
    this.child.stdout.pipe(split()).on('data', (line: string) => {
      const response = JSON.parse(line);
      this.open.get(response.id)!(response);
      this.open.delete(response.id);
    });
    this.ended = once(this.child, 'close').then(([code, signal]) => {
      this.end = { error: { message: `the driver ended with ${signal ?? code}: ${this.stderr}` } };
      for (const settle of this.open.values()) settle(this.end);
    });
  }

  /** The promise rejects with an Error that has the fields of the client's error. */
  send(op: string, fields: object): Promise<any> & { id: number } {
    const id = ++this.lastId;
    const response = new Promise((resolve, reject) =>
      this.open.set(id, ({ result, error }) => {
        if (error) reject(Object.assign(new Error(error.message), error));
        else resolve(result);
      }),
    );
    if (this.end) this.open.get(id)!(this.end);
    else this.child.stdin.write(`${JSON.stringify({ id, op, ...fields })}\n`);
    return Object.assign(handled(response), { id });
  }

  async client(options: ClientOptions): Promise<Client> {
    const opening = this.send('open', { timeoutMs: TIMEOUT_MS, ...options });
    await opening;
    return new Client(this, opening.id);
  }

  /** Lets the program return without closing its clients. TypeScript first aborts its calls. Returns the exit code. */
  async finish(): Promise<number | null> {
    this.child.stdin.end();
    await this.ended;
    return this.child.exitCode;
  }

  get pid(): number {
    return this.child.pid!;
  }

  get defaultOwner(): string {
    const program = this.language === 'Java' ? 'Driver' : this.language === 'Go' ? 'go-driver' : 'driver';
    return labelOf(program, hostname(), this.pid);
  }

  signal(name: NodeJS.Signals): void {
    this.child.kill(name);
  }

  async stop(): Promise<void> {
    this.signal('SIGKILL');
    await this.ended;
  }
}

/** Scenarios start calls that they await later, or never. */
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

class Remote {
  protected readonly driver: Driver;
  private readonly target: number;

  constructor(driver: Driver, target: number) {
    this.driver = driver;
    this.target = target;
  }

  protected send(op: string, fields: object = {}): Promise<any> & { id: number } {
    return this.driver.send(op, { target: this.target, ...fields });
  }

  protected claim(op: string, fields: object): Promise<Held> {
    const holding = this.send(op, fields);
    return handled(holding.then((tokens) => tokens && new Held(this.driver, holding.id, tokens)));
  }
}

export class Client extends Remote {
  acquire(name: string, options: LockOptions = {}): Promise<Held> {
    return this.hold('acquire', { name }, options);
  }

  /** The blocking Python client is cancelled by a signal, so a driver runs one such call at a time. */
  acquireCancellably(name: string, options: LockOptions): { cancel(): Promise<unknown> } {
    const acquiring = this.send('acquire', { name, ttlMs: TTL_MS, ...options, isCancellable: true });
    return { cancel: () => this.driver.send('cancel', { target: acquiring.id }).then(() => acquiring) };
  }

  tryAcquire(name: string, options: LockOptions = {}): Promise<Held | null> {
    return this.hold('try', { name }, options);
  }

  elect(name: string, options: LockOptions = {}): Promise<Held> {
    return this.hold('elect', { name }, options);
  }

  async campaign(name: string, options: LockOptions = {}): Promise<Campaign> {
    const starting = this.send('campaign', { name, ttlMs: TTL_MS, ...options });
    await starting;
    return new Campaign(this.driver, starting.id);
  }

  /** Starts the call. Its work, if it runs, goes on until the scenario ends it. */
  async once(name: string, key: string, options: LockOptions & { keepMs?: number } = {}): Promise<Firing> {
    const work = this.driver.send('work', {});
    await work;
    const fields = { name, key, work: work.id, ttlMs: TTL_MS, hasWait: 'waitMs' in options, ...options };
    return new Firing(this.driver, work.id, this.send('once', fields));
  }

  acquireAll(names: readonly string[], options: LockOptions = {}): Promise<Held> {
    return this.hold('acquireAll', { names }, options);
  }

  adopt(handle: object, options: Pick<LockOptions, 'maxHoldMs'> = {}): Promise<Held> {
    return this.hold('adopt', { handle }, options);
  }

  get(name: string): Promise<State> {
    return this.send('get', { name });
  }

  verify(name: string, fencingToken: number): Promise<boolean> {
    return this.send('verify', { name, fencingToken });
  }

  /** Returns a function that reads states until one is as wanted. */
  async watch(
    name: string,
    timeoutMs?: number,
  ): Promise<(isWanted: (state: State) => boolean) => Promise<void>> {
    const watching = this.send('watch', { name, timeoutMs });
    await watching;
    return async (isWanted) => {
      while (!isWanted(await this.driver.send('next', { target: watching.id })));
    };
  }

  async session(ttlMs = TTL_MS): Promise<Session> {
    const opening = this.send('session', { ttlMs });
    return new Session(this.driver, opening.id, await opening);
  }

  /** Returns the locks of all pages. `limit` is the size of a page. */
  list(filter: { prefix?: string; owner?: string; limit?: number }): Promise<State[]> {
    return this.send('list', filter);
  }

  forceRelease(name: string, reason: string, fencingToken?: number): Promise<number> {
    return this.send('forceRelease', { name, reason, fencingToken });
  }

  /** By default it cleans up at once. `{}` is the plain close of the language. */
  close(
    options: { graceMs?: number; releaseLocks?: true; release?: false } = { graceMs: 0, releaseLocks: true },
  ): Promise<void> {
    return this.send('close', options);
  }

  private hold(op: string, fields: object, options: LockOptions): Promise<Held> {
    return this.claim(op, { ...fields, ttlMs: TTL_MS, ...options });
  }
}

/** An election that goes on after each leadership. */
class Campaign extends Remote {
  /** Waits for the first leadership, or ends the work of a lost one and waits for the next. */
  nextLeadership(): Promise<Held> {
    return this.claim('nextLeadership', {});
  }

  /** Ends the current leadership and the campaign. */
  resign(): Promise<void> {
    return this.send('resign');
  }
}

/** One call of `once`. */
class Firing extends Remote {
  /** The result of the call. */
  readonly ran: Promise<boolean> & { id: number };

  constructor(driver: Driver, work: number, ran: Firing['ran']) {
    super(driver, work);
    this.ran = ran;
  }

  /** Waits until the work runs. Returns its lock. */
  started(): Promise<Held> {
    return this.claim('started', {});
  }

  /** Cancels the call in its language's way. The work goes on until the scenario ends it. */
  cancel(): Promise<void> {
    return this.driver.send('cancel', { target: this.ran.id });
  }

  /** Whether the work, which has started, has got its signal to stop. */
  wasTold(): Promise<boolean> {
    return this.send('wasTold');
  }

  /** Lets the work return, now or as soon as it runs. */
  finish(): Promise<void> {
    return this.send('endWork', { fails: false });
  }

  fail(): Promise<void> {
    return this.send('endWork', { fails: true });
  }
}

/** A lock, or a group of locks. */
export class Held extends Remote {
  readonly fencingToken: number;
  readonly fencingTokens: readonly number[];

  constructor(driver: Driver, target: number, fencingTokens: readonly number[]) {
    super(driver, target);
    this.fencingTokens = fencingTokens;
    this.fencingToken = fencingTokens[0];
  }

  remainingMs(): Promise<number> {
    return this.send('remaining');
  }

  /** Rejects if the client's `assertHeld` throws. */
  assertHeld(): Promise<void> {
    return this.send('assertHeld');
  }

  /** Enters and leaves an empty block of the language, which releases it. Go has no such block. */
  leaveBlock(): Promise<void> {
    return this.send('leaveBlock');
  }

  /** Waits for the loss signal. Returns the reason. */
  lost(): Promise<string> {
    return this.send('lost');
  }

  renew(options: Pick<LockOptions, 'ttlMs' | 'metadata'> = {}): Promise<void> {
    return this.send('renew', options);
  }

  release(options: { keepMs?: number } = {}): Promise<void> {
    return this.send('release', options);
  }

  downgrade(): Promise<void> {
    return this.send('downgrade');
  }

  detach(): Promise<Handle> {
    return this.send('detach');
  }
}

/** `release` ends it. */
export class Session extends Held {
  acquire(name: string, options: LockOptions = {}): Promise<Held> {
    return this.claim('acquire', { name, ...options });
  }

  acquireAll(names: readonly string[], options: LockOptions = {}): Promise<Held> {
    return this.claim('acquireAll', { names, ...options });
  }
}
