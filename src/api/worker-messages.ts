/** Passes the messages of lanes on to the parts of the front. The simulation uses it as well. */
import type { Clock } from '../platform/clock.ts';
import type { Routing } from '../cluster/routing/routing.ts';
import type { Buffers } from '../worker/channel/buffers.ts';
import type { LaneMessage, LaneShardState } from '../worker/channel/messages.ts';
import type { Connections } from './connections.ts';

export interface LaneMessageReceivers {
  readonly connections: Pick<Connections, 'answers'>;
  /** Takes back the buffers of answers after they were sent. */
  readonly buffers: Pick<Buffers, 'give'>;
  readonly routing: Pick<Routing, 'laneOwnership' | 'returnsDone' | 'terms' | 'owners' | 'bounced' | 'noted'>;
  readonly clock: Clock;
  /** The living terms, and so perhaps the living processes, are others now. */
  termsChanged(): void;
  shardState(lane: number, state: LaneShardState): void;
}

/** Messages for other parts of the process, such as those for the log, are ignored. */
export function dispatchLaneMessage(
  receivers: LaneMessageReceivers,
  lane: number,
  message: LaneMessage,
): void {
  const { connections, buffers, routing, clock } = receivers;
  switch (message.kind) {
    case 'answers':
      connections.answers(message.buffer, message.length);
      buffers.give(message.buffer);
      return;
    case 'owned':
    case 'lost':
      return routing.laneOwnership(lane, message);
    case 'returnsDone':
      return routing.returnsDone(lane, message);
    case 'terms':
      routing.terms(message);
      return receivers.termsChanged();
    case 'owners':
      return routing.owners(message);
    case 'bounced':
      return routing.bounced(message.buffer, message.length, clock.now());
    case 'noted':
      return routing.noted(message.ttlMs);
    case 'shard':
      return receivers.shardState(lane, message);
    default:
      return;
  }
}
