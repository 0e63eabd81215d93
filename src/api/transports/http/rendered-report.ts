/**
 * A route whose response takes the main thread milliseconds to render, such as `/metrics`. It is an expensive read, and
 * requests that have waited share a rendering. So a flood costs few renderings, and even a caller that can't be told
 * from the flood gets its turn. No response is stale: a request uses only a rendering that began after it arrived.
 */
import { ExpensiveReads, type ExpensiveReadsSettings } from '../../admission/expensive-reads.ts';
import type { Identity } from '../../identity/identity.ts';
import type { Exchange } from './exchange.ts';

/** Runs work that occupies the main thread, and charges it to the route. */
export type OnThread = ExpensiveReads['onThread'];
type Render = (caller: Identity, onThread: OnThread) => Promise<string>;

interface Rendering {
  /** Others may not see the same. */
  readonly caller: Identity;
  /** How many requests had arrived when it began. */
  readonly arrivals: number;
  readonly body: Promise<Buffer>;
}

export class RenderedReport {
  private readonly reads: ExpensiveReads;
  private readonly contentType: string;
  private readonly render: Render;
  private readonly onThread: OnThread = (work) => this.reads.onThread(work);
  private arrivals = 0;
  /** It serves a request only if that had arrived when the rendering began, so no response is older than its request. */
  private latest: Rendering | undefined;

  constructor(settings: ExpensiveReadsSettings, contentType: string, render: Render) {
    this.reads = new ExpensiveReads(settings);
    this.contentType = contentType;
    this.render = render;
  }

  respond(exchange: Exchange): void {
    const arrival = ++this.arrivals;
    this.reads.submit(exchange, () => {
      this.bodyFor(exchange.identity, arrival)
        .then((body) => this.onThread(() => exchange.text(200, this.contentType, body)))
        .catch((error: unknown) => exchange.crashed(error));
    });
  }

  private bodyFor(caller: Identity, arrival: number): Promise<Buffer> {
    if (this.latest?.caller !== caller || this.latest.arrivals < arrival) {
      const body = this.render(caller, this.onThread).then((text) => Buffer.from(text));
      this.latest = { caller, arrivals: this.arrivals, body };
    }
    return this.latest.body;
  }
}
