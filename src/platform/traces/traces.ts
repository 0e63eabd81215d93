/**
 * Sends spans of requests to an OpenTelemetry collector (OTLP over HTTP, as JSON). Exists
 * only if an endpoint is set. A slow or dead collector costs spans, never time of a
 * request: spans wait in a bounded queue, and what does not fit is not recorded.
 *
 *   begin ─► open ─ end ─► queued ─► sent, or dropped with its batch
 */
import { type Clock, sleep, type Timer } from '../clock.ts';
import type { TraceSettings } from '../config/traces.ts';
import { LIMITS } from '../limits.ts';
import { attributesOf, readTraceparent, Span } from './span.ts';

export interface TraceLog {
  info(fields: Readonly<Record<string, unknown>>, message: string): void;
  warn(fields: Readonly<Record<string, unknown>>, message: string): void;
}

export class Traces {
  private readonly settings: TraceSettings;
  private readonly clock: Clock;
  private readonly log: TraceLog;
  private readonly version: string;
  private open = 0;
  private readonly queue: object[] = [];
  private timer: Timer | undefined;
  private sending: Promise<void> | undefined;
  private isFailing = false;
  private isClosed = false;

  constructor(settings: TraceSettings, version: string, clock: Clock, log: TraceLog) {
    this.settings = settings;
    this.version = version;
    this.clock = clock;
    this.log = log;
  }

  /**
   * Begins the span of a request. Returns undefined if it is not sampled.
   *
   * @param traceparent the header of the request; '' = none
   */
  begin(traceparent: string): Span | undefined {
    const { ratio, followsClient } = this.settings;
    const parent = traceparent === '' ? undefined : readTraceparent(traceparent);
    const isClients = followsClient && parent !== undefined;
    if (isClients ? !parent.isSampled : Math.random() >= ratio) return undefined;
    // Half of the room is for requests that somebody looks for.
    const room = isClients ? 1 : 0.5;
    if (this.queue.length >= room * LIMITS.spansQueuedMax || this.open >= room * LIMITS.spansOpenMax)
      return undefined;
    this.open++;
    return new Span(parent, (span) => this.add(span));
  }

  /** Sends what is queued, but does not wait long. */
  async close(): Promise<void> {
    this.isClosed = true;
    this.timer?.cancel();
    const sent = (async () => {
      await this.sending;
      while (this.queue.length > 0) await this.send();
    })();
    await Promise.race([sent, sleep(this.clock, LIMITS.spansCloseMs)]);
  }

  private add(span: object): void {
    this.open--;
    if (this.queue.length >= LIMITS.spansQueuedMax) return;
    this.queue.push(span);
    this.sendLater();
  }

  /** One batch is under way at a time. */
  private sendLater(): void {
    if (this.isClosed || this.timer !== undefined || this.sending !== undefined || this.queue.length === 0)
      return;
    this.timer = this.clock.after(LIMITS.spansEveryMs, () => {
      this.timer = undefined;
      this.sending = this.send().then(() => {
        this.sending = undefined;
        this.sendLater();
      });
    });
  }

  private async send(): Promise<void> {
    const spans = this.queue.splice(0, LIMITS.spansBatchMax);
    if (spans.length === 0) return;
    const { url, headers, timeoutMs, resource } = this.settings;
    const sender = { attributes: attributesOf({ ...resource, 'service.version': this.version }) };
    const scopeSpans = [{ scope: { name: 'holdfast', version: this.version }, spans }];
    try {
      const response = await fetch(url, {
        method: 'POST',
        headers: { 'content-type': 'application/json', ...headers },
        body: JSON.stringify({ resourceSpans: [{ resource: sender, scopeSpans }] }),
        redirect: 'error',
        signal: AbortSignal.timeout(timeoutMs),
      });
      await response.body?.cancel();
      this.report(response.ok ? '' : `status ${response.status}`);
    } catch (error) {
      const { message, cause } = error as Error;
      this.report(cause instanceof Error ? cause.message : message);
    }
  }

  /** Logs when the collector begins to fail, and when it works again. */
  private report(problem: string): void {
    const isFailing = problem !== '';
    if (isFailing === this.isFailing) return;
    this.isFailing = isFailing;
    const { origin } = new URL(this.settings.url);
    if (isFailing) this.log.warn({ collector: origin }, `traces can't be sent and are dropped: ${problem}`);
    else this.log.info({ collector: origin }, 'traces are sent again');
  }
}
