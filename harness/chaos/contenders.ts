/**
 * Many clients that compete for a few locks, through lost connections, restarts and takeovers. Each behaves
 * like a careful client: it retries a request with an unknown outcome with the same token.
 *
 *   idle ─acquire─► held ─hold, sometimes renew─► released ─► idle
 *
 * Half of the releases are marked as early. Their client goes on at the event `released`, often with the same lock,
 * and retries the release in the background until its outcome is known.
 */
import { randomBytes } from 'node:crypto';
import { CutError, type BinaryResponse, type BinaryRequest } from '../sockets.ts';
import { attemptOf, type Attempt } from '../proofs/history.ts';
import { TEST_SEED } from '../seed.ts';
import { pause } from '../servers/holdfast.ts';
import { Random } from '../random.ts';
import type { Held } from './checker.ts';
import { Line } from './line.ts';

export interface ContenderSettings {
  /** Returns the URL for a socket at its n-th try. Called again after each lost connection. */
  readonly wsUrl: (socket: number, tries: number) => string;
  readonly names: readonly string[];
  readonly sockets: number;
  readonly clientsPerSocket: number;
  readonly ttlMs: number;
  /** If a response takes longer, the client connects again. */
  readonly responseMs?: number;
  readonly headers?: Record<string, string>;
}

const RETRY_MS = 50;
const GIVE_UP_MS = 120_000;
const EARLY_SHARE = 0.5;
/** Of the early releases, after which the client acquires the same lock at once. */
const AGAIN_SHARE = 0.3;

interface Settled {
  readonly response: BinaryResponse;
  /** When the attempt that got the response was sent. */
  readonly sentAt: number;
  readonly attempts: number;
}

/** How a turn ended: `released early` while the outcome of its release is still open. */
type End = 'settled' | 'released early';

export class Contenders {
  readonly held: Held[] = [];
  /** Every attempt of every request. */
  readonly history: Attempt[] = [];
  /** Violations that the clients saw. */
  readonly wrong: string[] = [];
  /** The number of responses to acquires, by status. */
  readonly statuses = new Map<number, number>();
  /** The longest time from the first attempt to the final response. */
  longestMs = 0;
  private readonly settings: ContenderSettings;
  private readonly lines: Line[];
  private readonly clients: Promise<void>[] = [];
  /** The releases whose outcome is not known yet. */
  private readonly releases = new Set<Promise<void>>();
  private stopped = false;

  constructor(settings: ContenderSettings) {
    this.settings = settings;
    const { sockets, wsUrl } = settings;
    this.lines = Array.from({ length: sockets }, (_, socket) => {
      const where = (tries: number): string => wsUrl(socket, tries);
      return new Line({ ...settings, wsUrl: where });
    });
  }

  /** The number of releases that have got the event `released`. */
  get earlyReleases(): number {
    return this.history.filter(({ releasedAt }) => releasedAt > 0).length;
  }

  start(): void {
    for (const [i, line] of this.lines.entries()) {
      for (let j = 0; j < this.settings.clientsPerSocket; j++)
        this.clients.push(this.run(line, `client ${i}.${j}`));
    }
  }

  /** Stops after every client has finished its current lock. */
  async stop(): Promise<void> {
    this.stopped = true;
    await Promise.all(this.clients);
    await Promise.all(this.releases);
    await Promise.all(this.lines.map((line) => line.close()));
  }

  private async run(line: Line, client: string): Promise<void> {
    const { names } = this.settings;
    const random = new Random(TEST_SEED, client);
    await pause(random.between(0, 50));
    while (!this.stopped) {
      const name = random.pick(names);
      try {
        let end: End;
        do end = await this.once(line, client, name, random);
        while (end === 'released early' && !this.stopped && random.chance(AGAIN_SHARE));
      } catch (error) {
        this.wrong.push(`${client}: ${String(error)}`);
        return;
      }
      await pause(random.between(5, 45));
    }
  }

  private async once(line: Line, client: string, name: string, random: Random): Promise<End> {
    const token = randomBytes(16);
    const askedAt = performance.now();
    const { response, sentAt, attempts } = await this.settle(line, {
      op: 'acquire',
      name,
      token,
      ttlMs: this.settings.ttlMs,
      owner: client,
    });
    const grantedAt = performance.now();
    this.statuses.set(response.status, (this.statuses.get(response.status) ?? 0) + 1);
    if (response.status === 409 || response.status === 503) return 'settled';
    // The first attempt was granted, and its claim ended while the client was disconnected.
    if (response.status === 410 && attempts > 1) return 'settled';
    if (response.status !== 201 && !(response.status === 200 && attempts > 1)) {
      this.wrong.push(
        `${client}: acquire of ${name} returned ${response.status} at attempt ${attempts}: ${response.detail}`,
      );
      return 'settled';
    }
    let deadline = sentAt + response.waitedMs + response.expiresInMs;
    await pause(random.between(0, random.chance(0.1) ? 300 : 10));
    if (random.chance(0.2))
      deadline = await this.renew(line, client, name, token, response.fencingToken, deadline);
    const releasedAt = performance.now();
    const believedUntil = Math.min(releasedAt, deadline);
    this.held.push({ name, client, fencingToken: response.fencingToken, askedAt, grantedAt, believedUntil });
    const { promise: goesOn, resolve: goOn } = Promise.withResolvers<End>();
    const mark = random.chance(EARLY_SHARE) && { onReleased: () => goOn('released early') };
    const releasing = this.release(line, client, { op: 'release', name, token, ...mark }, deadline)
      .catch((error: unknown) => void this.wrong.push(`${client}: ${String(error)}`))
      .finally(() => {
        this.releases.delete(releasing);
        goOn('settled');
      });
    this.releases.add(releasing);
    return goesOn;
  }

  /** Renews a claim. A renewal in time must succeed: an acknowledged lock is never lost. */
  private async renew(
    line: Line,
    client: string,
    name: string,
    token: Buffer,
    fencingToken: number,
    deadline: number,
  ): Promise<number> {
    const { response, sentAt } = await this.settle(line, { op: 'renew', name, token });
    if (response.status === 503) return deadline;
    if (response.status === 200) {
      if (response.fencingToken !== fencingToken)
        this.wrong.push(`${client}: a renewal of ${name} changed its fencing token`);
      return sentAt + response.waitedMs + response.expiresInMs;
    }
    if (sentAt < deadline && performance.now() < deadline) {
      this.wrong.push(`${client}: lost ${name} (${fencingToken}) before its deadline: ${response.status}`);
    }
    return Math.min(deadline, sentAt);
  }

  private async release(line: Line, client: string, request: BinaryRequest, deadline: number): Promise<void> {
    const { response, attempts } = await this.settle(line, request);
    if (response.status === 204 || response.status === 503) return;
    if (response.status === 410 && (attempts > 1 || performance.now() > deadline)) return;
    this.wrong.push(`${client}: release of ${request.name} returned ${response.status}`);
  }

  /** Retries a request until its outcome is known. */
  private async settle(line: Line, request: BinaryRequest): Promise<Settled> {
    const startedAt = performance.now();
    for (let attempts = 1; ; attempts++) {
      const sentAt = performance.now();
      const times = { sentAt, releasedAt: 0 };
      const onReleased = (): void => {
        times.releasedAt = performance.now();
        request.onReleased!();
      };
      try {
        const { response } = await line.ask({ ...request, ...(request.onReleased && { onReleased }) });
        this.history.push(attemptOf(request, times, response));
        if (response.status !== 504) {
          this.longestMs = Math.max(this.longestMs, performance.now() - startedAt);
          // A 503 is the response to this attempt only; an earlier one may have taken effect.
          const isOver = response.status !== 503 || (attempts === 1 && times.releasedAt === 0);
          if (isOver) return { response, sentAt, attempts };
        }
      } catch (error) {
        if (!(error instanceof CutError)) throw error;
        this.history.push(attemptOf(request, times));
      }
      if (performance.now() - startedAt > GIVE_UP_MS)
        throw new Error(`${request.op} of ${request.name} was never settled`);
      await pause(RETRY_MS);
    }
  }
}
