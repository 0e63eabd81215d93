/** Groups the responses of one frame by connection, so that each connection receives them in one call. */
import { ResponseRuns, NO_RUN } from '../../protocol/binary/response-runs.ts';
import { ResponseBytes } from '../../protocol/binary/response.ts';

/** Delivers the consecutive responses in source[at, end) to a connection of the front. */
export type Deliver = (connection: number, source: ResponseBytes, at: number, end: number) => void;

export class ResponseGroups {
  private readonly runs = new ResponseRuns();
  /** The joined runs of a connection that has more than one. */
  private readonly joined = new ResponseBytes();

  /** Adds the response at [start, end) for `connection`. */
  add(connection: number, start: number, end: number): void {
    this.runs.add(connection, start, end);
  }

  /** Delivers all added responses, which are in `source`, and removes them. */
  deliver(source: ResponseBytes, deliver: Deliver): void {
    const { runs } = this;
    for (const [connection, first] of runs.firstOf) {
      if (runs.next[first] === NO_RUN) {
        deliver(connection, source, runs.start[first], runs.end[first]);
        continue;
      }
      const { joined } = this;
      joined.reset();
      for (let run = first; run !== NO_RUN; run = runs.next[run]) {
        joined.append(source, runs.start[run], runs.end[run]);
      }
      deliver(connection, joined, 0, joined.length);
    }
    runs.clear();
  }
}
