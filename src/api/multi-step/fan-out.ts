/**
 * Sends calls to many slots for one request, at most LIMITS.fanOutMax at once, so that a
 * large session does not block other requests.
 *
 *   running ─ the last call completes ─► finished
 *      └ the time is up ─► finished for the caller, while the calls continue
 */
import type { Clock, Timer } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Done, Reply } from './internal-calls.ts';

export interface FanOutSettings<Item> {
  readonly items: readonly Item[];
  /** Sends the call for one item. `done` must be called with its response, but not during this call. */
  send(item: Item, done: Done): void;
  responded(item: Item, reply: Reply): void;
  /** Called once: after all responses, or when the time is up. This may happen during `fanOut`. */
  finished(): void;
  /** How long to wait for the responses. If undefined, waits until all have arrived. */
  readonly time?: { readonly clock: Clock; readonly until: number };
}

export function fanOut<Item>(settings: FanOutSettings<Item>): void {
  new FanOut(settings).start();
}

class FanOut<Item> {
  private readonly settings: FanOutSettings<Item>;
  private next = 0;
  private open = 0;
  private isOver = false;
  private timer: Timer | undefined;

  constructor(settings: FanOutSettings<Item>) {
    this.settings = settings;
  }

  start(): void {
    const { items, time } = this.settings;
    if (time !== undefined && items.length > 0) {
      this.timer = time.clock.after(Math.max(0, time.until - time.clock.now()), () => this.finish());
    }
    this.proceed();
  }

  private proceed(): void {
    const { items, send } = this.settings;
    while (this.open < LIMITS.fanOutMax && this.next < items.length) {
      const item = items[this.next++];
      this.open++;
      send(item, (reply) => {
        this.open--;
        this.settings.responded(item, reply);
        this.proceed();
      });
    }
    if (this.open === 0) this.finish();
  }

  private finish(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.timer?.cancel();
    this.settings.finished();
  }
}
