/**
 * A steady load on all processes. It sends at fixed times and does not wait for responses. Each arrival
 * acquires a new lock and releases it. The load measures how long each slot and each process did not respond,
 * and checks that the responses are true: a rejected request had no effect, and a granted lock is kept.
 *
 *   arrival ─acquire─► 201 ─release─► 204
 *      └─ 503, closed with 1012: nothing was done, sent again
 *      └─ 504, cut: outcome unknown, sent again with the same token (200 and 410 are then fine)
 */
import { randomBytes } from 'node:crypto';
import { codeOfWire } from '../../src/platform/errors.ts';
import { CutError, type BinaryRequest } from '../sockets.ts';
import { pause } from '../servers/holdfast.ts';
import { Line } from './line.ts';
import { ResponseLog } from './pauses.ts';

export interface SteadySettings {
  /** The wsUrl of each process. */
  readonly processes: readonly string[];
  /** Arrivals per second. Each arrival is two ops. */
  readonly rate: number;
  /** Arrivals are skipped while this many are open, so that a slow machine is not overloaded. */
  readonly openMax?: number;
  /**
   * Number of tags. Names with the same tag share a slot. The load uses each tag
   * in turn, through each process in turn.
   */
  readonly groups: number;
  readonly ttlMs: number;
  /** Must be longer than the request timeout. After this time the connection is closed. */
  readonly responseMs: number;
}

/** Results of requests since the last call of `take`. */
export interface SteadyCounts {
  /** Requests that got a final response. */
  readonly settled: number;
  /** Rejected attempts, by code. */
  readonly rejected: Readonly<Record<string, number>>;
  /** Rejected attempts, by process. */
  readonly rejectedBy: readonly number[];
  /** Attempts that returned `outcome_unknown`, lost their connection, or were closed with 1012. */
  readonly unknown: number;
  readonly cut: number;
  readonly closed: number;
  /** The time from the intended send to the final response, in ms. */
  readonly tookMs: readonly number[];
}

const SOCKETS_PER_PROCESS = 2;
const GIVE_UP_MS = 60_000;
const RETRY_MS = 20;
const COME_HOME_MS = 500;
/** The process stopped and announced it. */
const GOING_AWAY = 1_012;

export class Steady {
  readonly responses = new ResponseLog();
  /** Violations that the load saw. */
  readonly wrong: string[] = [];
  private readonly settings: SteadySettings;
  private readonly lines: { readonly line: Line; readonly home: number }[] = [];
  private readonly open = new Set<Promise<void>>();
  private readonly run = randomBytes(4).toString('hex');
  private arrived = 0;
  private timer: NodeJS.Timeout | undefined;
  private counts: Counts;

  constructor(settings: SteadySettings) {
    this.settings = settings;
    const { processes, responseMs } = settings;
    this.counts = newCounts(processes.length);
    for (let i = 0; i < processes.length * SOCKETS_PER_PROCESS; i++) {
      const home = i % processes.length;
      const wsUrl = (tries: number): string => processes[(home + tries) % processes.length];
      this.lines.push({ line: new Line({ wsUrl, responseMs }), home });
    }
  }

  start(): void {
    const startedAt = performance.now();
    const everyMs = 1_000 / this.settings.rate;
    let homeAt = startedAt;
    this.timer = setInterval(() => {
      const now = performance.now();
      for (; startedAt + this.arrived * everyMs <= now; this.arrived++) {
        this.arrival(this.arrived, startedAt + this.arrived * everyMs);
      }
      if (now < homeAt) return;
      homeAt = now + COME_HOME_MS;
      this.comeHome();
    }, 1);
  }

  /** Stops new arrivals and waits for open requests. */
  async stop(): Promise<void> {
    clearInterval(this.timer);
    await Promise.all(this.open);
    await Promise.all(this.lines.map(({ line }) => line.close()));
  }

  /** Returns the counts since the last call. */
  take(): SteadyCounts {
    const counts = this.counts;
    this.counts = newCounts(counts.rejectedBy.length);
    return counts;
  }

  private arrival(number: number, intendedAt: number): void {
    if (this.open.size >= (this.settings.openMax ?? Infinity)) return;
    const work = this.takeAndRelease(number, intendedAt).catch((error: unknown) => {
      this.wrong.push(`arrival ${number}: ${String(error)}`);
    });
    this.open.add(work);
    void work.then(() => this.open.delete(work));
  }

  private async takeAndRelease(number: number, intendedAt: number): Promise<void> {
    const { groups, ttlMs } = this.settings;
    const group = number % groups;
    // Each round shifts the sockets, so that every group uses every socket even if their numbers have a
    // common divisor.
    const socket = (number + Math.floor(number / groups)) % this.lines.length;
    const name = `{steady-${group}}/${this.run}/${number}`;
    const token = randomBytes(16);
    const { line } = this.lines[socket];
    await this.settle(line, { op: 'acquire', name, token, ttlMs }, group, intendedAt, 201, 200);
    await this.settle(line, { op: 'release', name, token }, group, performance.now(), 204, 410);
  }

  /**
   * @param fresh the expected status if no earlier attempt took effect
   * @param again the expected status if one did
   */
  private async settle(
    line: Line,
    request: BinaryRequest,
    group: number,
    intendedAt: number,
    fresh: number,
    again: number,
  ): Promise<void> {
    const history: string[] = [];
    let inDoubt = false;
    while (performance.now() < intendedAt + GIVE_UP_MS) {
      const { kind, word, url } = await this.attempt(line, request);
      history.push(word);
      if (kind === 'status') {
        if (word !== String(fresh) && (word !== String(again) || !inDoubt)) break;
        return this.settled(url, group, intendedAt);
      }
      inDoubt ||= kind === 'unknown' || kind === 'cut';
      await pause(RETRY_MS);
    }
    this.wrong.push(`${request.op} of ${request.name}: ${history.join(', ')}`);
  }

  /** Sends a request once, and counts a result that is not final. */
  private async attempt(line: Line, request: BinaryRequest): Promise<Attempt> {
    const counts = this.counts;
    try {
      const { response, url } = await line.ask(request);
      if (response.status !== 503 && response.status !== 504)
        return { kind: 'status', word: String(response.status), url };
      const word = codeOfWire(response.code) ?? `status ${response.status}`;
      if (response.status === 504) counts.unknown++;
      else this.rejected(counts, word, url);
      return { kind: response.status === 504 ? 'unknown' : 'rejected', word, url };
    } catch (error) {
      if (!(error instanceof CutError)) throw error;
      const kind = error.closeCode === GOING_AWAY ? 'closed' : 'cut';
      counts[kind]++;
      return { kind, word: `${kind} ${error.closeCode}`, url: '' };
    }
  }

  private rejected(counts: Counts, code: string, url: string): void {
    counts.rejected[code] = (counts.rejected[code] ?? 0) + 1;
    counts.rejectedBy[this.settings.processes.indexOf(url)]++;
  }

  private settled(url: string, group: number, intendedAt: number): void {
    const now = performance.now();
    this.responses.add(now, group, this.settings.processes.indexOf(url));
    this.counts.settled++;
    this.counts.tookMs.push(now - intendedAt);
  }

  /** Moves a socket back to its own process once that process runs again. */
  private comeHome(): void {
    for (const { line, home } of this.lines) {
      const url = this.settings.processes[home];
      if (line.url === '' || line.url === url) continue;
      void isThere(url).then((there) => {
        if (there && line.url !== url) line.leave();
      });
    }
  }
}

interface Attempt {
  readonly kind: 'status' | 'rejected' | 'unknown' | 'cut' | 'closed';
  /** The status, the error code, or how the connection ended. */
  readonly word: string;
  readonly url: string;
}

interface Counts extends SteadyCounts {
  settled: number;
  rejected: Record<string, number>;
  rejectedBy: number[];
  unknown: number;
  cut: number;
  closed: number;
  tookMs: number[];
}

function newCounts(processes: number): Counts {
  const rejectedBy = Array.from({ length: processes }, () => 0);
  return { settled: 0, rejected: {}, rejectedBy, unknown: 0, cut: 0, closed: 0, tookMs: [] };
}

async function isThere(wsUrl: string): Promise<boolean> {
  const url = wsUrl.replace(/^ws:(.*)\/v1\/ws$/, 'http:$1/readyz');
  const response = await fetch(url, { signal: AbortSignal.timeout(1_000) }).catch(() => undefined);
  await response?.body?.cancel();
  return response?.status === 200;
}
