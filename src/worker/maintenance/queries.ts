/**
 * Responds to the queries that operators send to all workers of a shard (storage/slots/queries.ts): a
 * survey of the load of each slot, and the request to give up another shard that is lost.
 */
import { encodeLoads, surveyKey } from '../../storage/slots/load-survey.ts';
import { decodeLostQuery, givenUpKey } from '../../storage/slots/lost-shard.ts';
import { LOST_KEY, SURVEY_KEY } from '../../storage/slots/records.ts';
import type { ShardWith } from '../term/shard-with.ts';
import type { Term } from '../term/term.ts';

interface Shard extends ShardWith<'store' | 'report' | 'currentTerm' | 'ownedSlots'> {
  /** Resolves once every slot that has moved into this shard has a record here, or the term is over. */
  settled(): Promise<void>;
}

interface Host {
  shardNamed(name: string): { giveUp(): Promise<void> } | undefined;
}

export class Queries {
  private readonly shard: Shard;
  private readonly host: Host;

  constructor(shard: Shard, host: Host) {
    this.shard = shard;
    this.host = host;
  }

  /** Responds if `key` is the key of a query, and otherwise does nothing. */
  async handle(key: string, query: Uint8Array): Promise<void> {
    const term = this.shard.currentTerm;
    if (term === undefined) return;
    try {
      if (key === SURVEY_KEY) await this.respond(term, surveyKey(query, term.id), this.loads());
      if (key === LOST_KEY) await this.giveUp(term, query);
    } catch (error) {
      this.shard.report.log('debug', "could not respond to an operator's query", error);
    }
  }

  private loads(): Uint8Array {
    const loads = Array.from(this.shard.ownedSlots.values(), ({ slot }) => {
      const { number, sizeBytes, claims } = slot;
      const counter = slot.counter - slot.servedFrom - slot.skipped;
      return { slot: number, held: claims.held, waiting: claims.waiting, counter, bytes: sizeBytes };
    });
    return encodeLoads(loads);
  }

  /**
   * The order matters. Giving up the lost shard ensures that no further slot arrives from it. Only then
   * can the worker wait until all slots that did arrive are recorded in this shard.
   */
  private async giveUp(term: Term, query: Uint8Array): Promise<void> {
    const lost = decodeLostQuery(query);
    await this.host.shardNamed(lost.shard)?.giveUp();
    await this.shard.settled();
    if (this.shard.currentTerm === term)
      await this.respond(term, givenUpKey(lost, term.id), new Uint8Array(0));
  }

  private async respond({ lease }: Term, key: string, value: Uint8Array): Promise<void> {
    const put = { put: key, value, ...(lease !== '' && { lease }) };
    await this.shard.store.txn({ compares: [], changes: [put] });
  }
}
