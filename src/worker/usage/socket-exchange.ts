/** The exchange of quota usage for a gateway, which has sockets to count, but no claims or sessions. */
import { emptyReport, type Scope, SCOPES, type UsageReport } from '../../lock/table/usage.ts';
import { SOCKETS } from '../../lock/table/usage-table.ts';
import type { ShardStore } from '../../storage/store.ts';
import type { SocketCounts, WorkerSocketsElsewhere } from '../channel/messages.ts';
import type { Emit, WorkerDependencies } from '../dependencies.ts';
import { UsageExchange } from './usage-exchange.ts';

export class SocketExchange {
  /** Whether any quota limits sockets. */
  isNeeded = false;
  private readonly usage: UsageExchange;
  private readonly emit: Emit;
  private own = emptyReport();

  constructor({ process, clock, emit }: Pick<WorkerDependencies, 'process' | 'clock' | 'emit'>) {
    this.usage = new UsageExchange(process, clock);
    this.emit = emit;
  }

  setSockets(sockets: SocketCounts): void {
    this.own = emptyReport();
    for (const scope of SCOPES)
      for (const [name, count] of sockets[scope]) this.own[scope].set(name, [0, 0, 0, count]);
  }

  /** @throws ShardError */
  async exchange(store: ShardStore, lease: string): Promise<void> {
    this.emit(socketsElsewhere(await this.usage.exchange(store, lease, this.own)));
  }
}

/** Returns the message that tells the front how many sockets the other processes have. */
export function socketsElsewhere(usage: UsageReport): WorkerSocketsElsewhere {
  const sockets = (scope: Scope): Map<string, number> =>
    new Map(Array.from(usage[scope], ([name, counts]) => [name, counts[SOCKETS]]));
  return { kind: 'socketsElsewhere', principals: sockets('principals'), namespaces: sockets('namespaces') };
}
