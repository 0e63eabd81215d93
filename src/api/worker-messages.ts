/** Dispatches worker messages to the parts of the front. The simulation uses this as well. */
import type { Clock } from '../platform/clock.ts';
import type { Routing } from '../cluster/routing/routing.ts';
import type { Buffers } from '../worker/channel/buffers.ts';
import type { WorkerMessage, WorkerShardState } from '../worker/channel/messages.ts';
import type { Connections } from './connections.ts';

export interface WorkerMessageReceivers {
  readonly connections: Pick<Connections, 'responses'>;
  /** The pool that response buffers return to after they were sent. */
  readonly buffers: Pick<Buffers, 'give'>;
  readonly routing: Pick<
    Routing,
    'workerOwnership' | 'returnsDone' | 'terms' | 'owners' | 'bounced' | 'ttlRecorded'
  >;
  readonly clock: Clock;
  /** Called when the set of living terms has changed, and so perhaps the set of living processes. */
  termsChanged(): void;
  shardState(worker: number, state: WorkerShardState): void;
}

/** Messages for other parts of the process, such as those for the log, are ignored. */
export function dispatchWorkerMessage(
  receivers: WorkerMessageReceivers,
  worker: number,
  message: WorkerMessage,
): void {
  const { connections, buffers, routing, clock } = receivers;
  switch (message.kind) {
    case 'responses':
      connections.responses(message.buffer, message.length);
      buffers.give(message.buffer);
      return;
    case 'owned':
    case 'lost':
      return routing.workerOwnership(worker, message);
    case 'returnsDone':
      return routing.returnsDone(worker, message);
    case 'terms':
      routing.terms(message);
      return receivers.termsChanged();
    case 'owners':
      return routing.owners(message);
    case 'bounced':
      return routing.bounced(message.buffer, message.length, clock.now());
    case 'ttlRecorded':
      return routing.ttlRecorded(message.ttlMs);
    case 'shard':
      return receivers.shardState(worker, message);
    default:
      return;
  }
}
