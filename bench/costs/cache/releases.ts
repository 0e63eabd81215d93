/**
 * Measures staleness as clients see it: the time from the response to a release until the start of the last
 * cached read, at any process, that still shows the old holder.
 */
import { setTimeout as pause } from 'node:timers/promises';

/** The pause between releases. Polling over HTTP costs far more than the driver's checked reads. */
const PAUSE_MS = 200;

export class Releases {
  /** The staleness after each release, in ms. */
  readonly staleMs: number[] = [];
  /** Requests that failed during faults. */
  failures = 0;
  private isRunning = true;
  private readonly urls: readonly string[];
  private readonly loop: Promise<void>;

  constructor(urls: readonly string[]) {
    this.urls = urls;
    this.loop = this.run();
  }

  async stop(): Promise<void> {
    this.isRunning = false;
    await this.loop;
  }

  private async run(): Promise<void> {
    let i = 0;
    while (this.isRunning) {
      i++;
      try {
        this.staleMs.push(await this.release(`staleness-${i}`, i));
      } catch {
        this.failures++;
      }
      await pause(PAUSE_MS);
    }
  }

  private async release(name: string, turn: number): Promise<number> {
    const urls = this.urls.map((url) => `${url}/v1/locks/${name}`);
    const body = JSON.stringify({ ttlMs: 10_000 });
    const headers = { 'content-type': 'application/json' };
    const lock = await json(urls[turn % urls.length], { method: 'POST', headers, body });
    // Make every process cache the held state.
    await Promise.all(urls.map((url) => isHeld(url)));
    const token = { 'holdfast-lock-token': String(lock['lockToken']) };
    await json(urls[(turn + 1) % urls.length], { method: 'DELETE', headers: token });
    const releasedAt = performance.now();
    const last = await Promise.all(urls.map((url) => lastHeldAt(url, releasedAt)));
    return Math.max(...last) - releasedAt;
  }
}

/** Returns the start time of the last read that shows the old holder, or `releasedAt` if none does. */
async function lastHeldAt(url: string, releasedAt: number): Promise<number> {
  let last = releasedAt;
  for (;;) {
    const from = performance.now();
    if (!(await isHeld(url))) return last;
    last = from;
    await pause(1);
  }
}

async function isHeld(url: string): Promise<boolean> {
  return (await json(`${url}?consistency=cached`))['held'] === true;
}

async function json(url: string, request?: RequestInit): Promise<Record<string, unknown>> {
  const response = await fetch(url, { signal: AbortSignal.timeout(20_000), ...request });
  const text = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${text}`);
  return text === '' ? {} : (JSON.parse(text) as Record<string, unknown>);
}
