/**
 * A worker's answers to what operators ask all workers of a shard (storage/slots/queries.ts): what its
 * slots hold, and to give up another shard that is lost.
 */
import type { ShardStore } from '../../storage/store.ts';
import { encodeLoads, surveyKey } from '../../storage/slots/load-survey.ts';
import { decodeLostQuery, givenUpKey } from '../../storage/slots/lost-shard.ts';
import { LOST_KEY, SURVEY_KEY } from '../../storage/slots/records.ts';
import type { ShardReport } from '../shard-report.ts';
import type { OwnedSlot } from './owned-slot.ts';
import type { Term } from './term.ts';

/** The worker's work on the shard that was asked. */
export interface QueriedShard {
  readonly store: ShardStore;
  readonly currentTerm: Term | undefined;
  readonly ownedSlots: ReadonlyMap<number, OwnedSlot>;
  readonly report: ShardReport;
  /** Resolves once all slots that have come here are in the shard's records, or the term is over. */
  settled(): Promise<void>;
}

export interface QueriesHost {
  /** Ends this worker's work on the shard with this name. */
  giveUp(shard: string): Promise<void>;
}

export class Queries {
  private readonly shard: QueriedShard;
  private readonly host: QueriesHost;

  constructor(shard: QueriedShard, host: QueriesHost) {
    this.shard = shard;
    this.host = host;
  }

  /** Answers if `key` is a question. */
  async asked(key: string, query: Uint8Array): Promise<void> {
    const term = this.shard.currentTerm;
    if (term === undefined) return;
    try {
      if (key === SURVEY_KEY) await this.respond(term, surveyKey(query, term.id), this.loads());
      if (key === LOST_KEY) await this.giveUp(term, query);
    } catch (error) {
      this.shard.report.log('debug', "an operator's question could not be answered", error);
    }
  }

  private loads(): Uint8Array {
    const loads = Array.from(this.shard.ownedSlots.values(), ({ slot }) => {
      const { number, counter, sizeBytes, claims } = slot;
      return { slot: number, held: claims.held, waiting: claims.waiting, counter, bytes: sizeBytes };
    });
    return encodeLoads(loads);
  }

  /** First nothing can come from the lost shard any more; then what has come is in this one. */
  private async giveUp(term: Term, query: Uint8Array): Promise<void> {
    const lost = decodeLostQuery(query);
    await this.host.giveUp(lost.shard);
    await this.shard.settled();
    if (this.shard.currentTerm === term)
      await this.respond(term, givenUpKey(lost, term.id), new Uint8Array(0));
  }

  private async respond({ lease }: Term, key: string, value: Uint8Array): Promise<void> {
    const put = { put: key, value, ...(lease !== '' && { lease }) };
    await this.shard.store.txn({ compares: [], changes: [put] });
  }
}
