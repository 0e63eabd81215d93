/** Keeps a page's data up to date while the page is visible. */
import { useEffect, useState } from 'preact/hooks';
import { Rejection } from './service.ts';

export interface Live<T> {
  /** The last response, or undefined before the first one. */
  readonly value: T | undefined;
  /** When the response arrived, as `performance.now()`. */
  readonly at: number;
  /** Why the last request failed. */
  readonly rejection: Rejection | undefined;
  /** Sends the request again now. */
  readonly reload: () => void;
}

/**
 * How many ms to wait for each ms that a response took. `costly` is for queries that make the service scan
 * every lock: with these, each viewer uses about 0.05% of a core.
 */
const REST_PER_MS = { cheap: 20, costly: 2_000 } as const;
/** The limit for that wait. Responses are slow during an incident, when current data matters most. */
const REST_MS_MAX = { cheap: 5_000, costly: 300_000 } as const;
/** The rights of a caller seldom change. */
const FORBIDDEN_REST_MS = 60_000;

/** The polling interval in ms. While responses don't change, it grows from `everyMs` up to `calmMs`. */
export interface Pace {
  readonly everyMs: number;
  readonly calmMs: number;
}

/**
 * Runs `query` immediately and then repeatedly, at `pace` after the last response, or later if that response
 * was slow. Polling stops while the page is hidden, and while `query` is undefined.
 *
 * @param id identifies the query; when it changes, the old response is dropped
 * @param query receives the maximum age in seconds of a response shared with other viewers: 1 at first, and
 * then the polling interval
 */
export function useLive<T>(
  id: string,
  query: ((maxAgeS: number) => Promise<T>) | undefined,
  pace: number | Pace,
  cost: keyof typeof REST_PER_MS = 'cheap',
): Live<T> {
  const { everyMs, calmMs } = typeof pace === 'number' ? { everyMs: pace, calmMs: pace } : pace;
  const [live, setLive] = useState<Omit<Live<T>, 'reload'> & { readonly id: string }>({ ...NOTHING, id });
  const [reloads, setReloads] = useState(0);
  useEffect(() => {
    if (query === undefined) return undefined;
    let isOver = false;
    let timer = 0;
    let last: string | undefined;
    let paceMs = everyMs;
    const next = async (): Promise<void> => {
      const from = performance.now();
      const response = await settle(() => query(last === undefined ? 1 : everyMs / 1_000));
      const at = performance.now();
      if (isOver) return;
      setLive((before) => ({
        ...(before.id === id ? before : NOTHING),
        ...response,
        ...(response.value && { at }),
        id,
      }));
      const content = contentOf(response.value);
      paceMs = content === last && !response.rejection ? Math.min(calmMs, paceMs * 2) : everyMs;
      last = content;
      const restMs = response.rejection?.status === 403 ? FORBIDDEN_REST_MS : paceMs;
      const earnedMs = response.rejection ? 0 : Math.min(REST_MS_MAX[cost], (at - from) * REST_PER_MS[cost]);
      timer = window.setTimeout(whenVisible, Math.max(restMs, earnedMs));
    };
    const whenVisible = (): void => {
      if (document.hidden) document.addEventListener('visibilitychange', whenVisible, { once: true });
      else void next();
    };
    whenVisible();
    return () => {
      isOver = true;
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', whenVisible);
    };
  }, [id, everyMs, query === undefined, reloads]);
  const reload = (): void => {
    // Without data, go back to the loading state, so that the click has a visible effect.
    setLive((before) => (before.value === undefined ? { ...NOTHING, id } : before));
    setReloads(reloads + 1);
  };
  return { ...(live.id === id ? live : NOTHING), reload };
}

const NOTHING = { value: undefined, at: 0, rejection: undefined } as const;

/** Leaves out durations, which change in every response. */
function contentOf(response: unknown): string {
  return JSON.stringify(response, (name, value: unknown) => (name.endsWith('Ms') ? undefined : value)) ?? '';
}

async function settle<T>(query: () => Promise<T>): Promise<Partial<Live<T>>> {
  try {
    return { value: await query(), rejection: undefined };
  } catch (error) {
    if (!(error instanceof Rejection)) throw error;
    return { rejection: error };
  }
}

/** Returns `performance.now()`, updated every second, for countdowns. */
export function useNow(): number {
  const [now, setNow] = useState(() => performance.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(performance.now()), 1_000);
    return () => clearInterval(timer);
  }, []);
  return now;
}
