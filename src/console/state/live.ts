/** Keeps a page's data up to date while the page is visible. */
import { createContext } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import { Rejection } from './service.ts';

export interface Live<T> {
  /** The last response, or undefined before the first one. */
  readonly value: T | undefined;
  /** When the response arrived, as `performance.now()`. */
  readonly at: number;
  /** Why the value is missing or out of date: the last request failed or is overdue, or the service is unreachable. */
  readonly rejection: Rejection | undefined;
  /** Sends the request again now. */
  readonly reload: () => void;
}

/**
 * How many ms to wait for each ms that a response took. `costly` is for queries that make the service scan
 * every lock: with these, each viewer uses about 0.05% of a core, until the limit below applies.
 */
const REST_PER_MS = { cheap: 20, costly: 2_000 } as const;
/** The limit for that wait. Responses are slow during an incident, when current data matters most. */
const REST_MS_MAX = { cheap: 5_000, costly: 30_000 } as const;
/** The rights of a caller seldom change. */
const FORBIDDEN_REST_MS = 60_000;

/** A report that has failed or is incomplete, as during a start or a takeover, is soon read again. */
const RETRY_MS = 2_000;

/** Data is out of date once its update has taken this long, although the response may still come. */
const OVERDUE_MS = 4_000;
const OVERDUE = new Rejection(0, 'no_response', 'The service has not responded yet.');

/** Set while the service is unreachable. Some queries run only twice a minute, and would notice that too late. */
export const Outage = createContext<Rejection | undefined>(undefined);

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
  const outage = useContext(Outage);
  useEffect(() => {
    if (query === undefined) return undefined;
    let isOver = false;
    let timer = 0;
    let last: string | undefined;
    let paceMs = everyMs;
    let maxAgeS = 1;
    const next = async (): Promise<void> => {
      const from = performance.now();
      timer = window.setTimeout(() => setLive(markOverdue), OVERDUE_MS);
      const response = await settle(() => query(maxAgeS));
      const at = performance.now();
      if (isOver) return;
      clearTimeout(timer);
      setLive((before) => ({
        ...(before.id === id ? before : NOTHING),
        ...response,
        ...(response.value && { at }),
        id,
      }));
      const content = contentOf(response.value);
      paceMs = content === last ? Math.min(calmMs, paceMs * 2) : everyMs;
      last = content;
      const isPartial = response.rejection !== undefined || isIncomplete(response.value);
      if (isPartial) paceMs = Math.min(everyMs, RETRY_MS);
      maxAgeS = isPartial ? 1 : everyMs / 1_000;
      const kind = isPartial ? 'cheap' : cost;
      const restMs = response.rejection?.status === 403 ? FORBIDDEN_REST_MS : paceMs;
      const earnedMs = response.rejection ? 0 : Math.min(REST_MS_MAX[kind], (at - from) * REST_PER_MS[kind]);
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
  }, [id, everyMs, query === undefined, reloads, outage === undefined]);
  const reload = (): void => {
    // Without data, go back to the loading state, so that the click has a visible effect.
    setLive((before) => (before.value === undefined ? { ...NOTHING, id } : before));
    setReloads(reloads + 1);
  };
  const { value, at, rejection = outage } = live.id === id ? live : NOTHING;
  return { value, at, rejection, reload };
}

function markOverdue<T extends Omit<Live<unknown>, 'reload'>>(live: T): T {
  return live.value === undefined ? live : { ...live, rejection: live.rejection ?? OVERDUE };
}

const NOTHING = { value: undefined, at: 0, rejection: undefined } as const;

function isIncomplete(response: unknown): boolean {
  return Boolean((response as { missing?: readonly string[] } | undefined)?.missing?.length);
}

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

/** Returns `performance.now()`, and renders the component every second. */
export function useNow(): number {
  const [, setTicks] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTicks((ticks) => ticks + 1), 1_000);
    return () => clearInterval(timer);
  }, []);
  return performance.now();
}

/**
 * How far to count down the time left in a response, unless that is out of date. Ages never advance, because their
 * claim or wait may have ended since.
 */
export function elapsedMs({ at, rejection }: Pick<Live<unknown>, 'at' | 'rejection'>, now: number): number {
  return rejection === undefined ? now - at : 0;
}
