/**
 * The two responses to an early release (docs/reference/guarantees.md, "Early releases").
 *
 *   decided ─► the event `released`, at once ─► its round ends ─► the final response: confirmed, or an error
 *
 * That event is the only response that reports an effect before its round has succeeded. It promises nothing, because
 * its client retries the release until a final response confirms it.
 */
import { Kind } from '../../../platform/op.ts';
import {
  CONFIRMED_STATUS,
  Event,
  OpResponse,
  type ResponseBytes,
  writeResponse,
} from '../../../protocol/binary/response.ts';
import { ResponseFlag, type Round } from './round.ts';

interface Rounds {
  readonly isCrowded: boolean;
  isShardInTrouble(now: number): boolean;
}

const response = new OpResponse();

/** Returns the offset of the response, which has no code and no sections. */
function writeStatus(out: ResponseBytes, id: number, status: number): number {
  response.id = id;
  response.status = status;
  return writeResponse(out, response);
}

export class EarlyResponses {
  private readonly atOnce: Round;
  private readonly rounds: Rounds;

  /** @param atOnce its responses are sent without a round trip */
  constructor(atOnce: Round, rounds: Rounds) {
    this.atOnce = atOnce;
    this.rounds = rounds;
  }

  /** If false, every release gets only its final response. */
  areOn(now: number): boolean {
    return !this.rounds.isCrowded && !this.rounds.isShardInTrouble(now);
  }

  /** Responds to a release whose effect has just been written to `round`. */
  add(round: Round, connection: number, id: number, slot: number, receivedAt: number): void {
    const { atOnce } = this;
    const interim = writeStatus(atOnce.responses, id, Event.released);
    const i = atOnce.push(connection, Kind.release, slot, 0, ResponseFlag.isEvent, interim);
    atOnce.setTimes(i, receivedAt, Infinity);
    const final = writeStatus(round.responses, id, CONFIRMED_STATUS);
    const k = round.push(connection, Kind.release, slot, 0, ResponseFlag.hasEffect, final);
    round.setTimes(k, receivedAt, receivedAt);
    round.earlyReleases++;
  }
}
