/** Keeps what a page shows up to date, as long as somebody looks at it. */
import { useEffect, useState } from 'preact/hooks';
import { Rejection } from './service.ts';

export interface Live<T> {
  /** The last answer; undefined: none yet. */
  readonly value: T | undefined;
  /** When it came, in ms of performance.now(). */
  readonly at: number;
  /** Why the last request failed. */
  readonly rejection: Rejection | undefined;
}

/**
 * How long to rest for each ms that an answer took. `costly` is for questions that make the
 * service look at every lock: each viewer takes at most half a thousandth of a core with them.
 */
const REST_PER_MS = { cheap: 20, costly: 2_000 } as const;
/** The rights of a caller seldom change. */
const FORBIDDEN_REST_MS = 60_000;

/** How often to ask, in ms. While the answers are the same it is asked less often, down to `calmMs`. */
export interface Pace {
  readonly everyMs: number;
  readonly calmMs: number;
}

/**
 * Asks at once, and then again and again: at the `pace` after the last answer, or later if that
 * was slow. It stops while the page is hidden. `question` undefined: nothing is asked.
 *
 * @param id what is asked; when it changes, the old answer is dropped
 * @param question gets how old an answer may be that somebody else was shown, in seconds: at first it is
 * nearly new, later as old as one's own would be by then
 */
export function useLive<T>(
  id: string,
  query: ((maxAgeS: number) => Promise<T>) | undefined,
  pace: number | Pace,
  cost: keyof typeof REST_PER_MS = 'cheap',
): Live<T> {
  const { everyMs, calmMs } = typeof pace === 'number' ? { everyMs: pace, calmMs: pace } : pace;
  const [live, setLive] = useState<Live<T> & { readonly id: string }>({ ...NOTHING, id });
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
      timer = window.setTimeout(whenVisible, Math.max(restMs, (at - from) * REST_PER_MS[cost]));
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
  }, [id, everyMs, query === undefined]);
  return live.id === id ? live : NOTHING;
}

const NOTHING = { value: undefined, at: 0, rejection: undefined } as const;

/** Without times, which pass by themselves. */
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

/** The time in ms of performance.now(), renewed each second, for what counts down. */
export function useNow(): number {
  const [now, setNow] = useState(() => performance.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(performance.now()), 1_000);
    return () => clearInterval(timer);
  }, []);
  return now;
}
