/**
 * Limits the number of open WebSockets per principal and per namespace. This process's sockets are counted
 * exactly; the counts of other processes come from their latest reports.
 */
import type { Quota } from '../../platform/config/access/allowances.ts';
import type { SocketCounts } from '../../worker/channel/messages.ts';
import type { Identity } from '../identity/identity.ts';

const SCOPES = ['principals', 'namespaces'] as const;
/** The quota that applies to every principal or namespace without its own. */
const ANYONE = '*';

export class SocketQuotas {
  /** The number of open sockets of this process. */
  total = 0;
  private readonly open = { principals: new Map<string, number>(), namespaces: new Map<string, number>() };
  private elsewhere: SocketCounts = { principals: new Map(), namespaces: new Map() };
  private quotas: ReadonlyMap<string, number> = new Map();
  private hasChanged = false;

  setQuotas(quotas: readonly Quota[]): void {
    const limited = quotas.filter(({ sockets }) => sockets !== undefined);
    this.quotas = new Map(limited.map(({ scope, name, sockets }) => [scope + name, sockets!]));
    // The workers reset their counts when the quotas change, so the socket counts must be sent again.
    this.hasChanged = true;
  }

  /** Stores the latest counts reported by other processes. */
  setElsewhere(sockets: SocketCounts): void {
    this.elsewhere = sockets;
  }

  /** Returns a message naming the quota that one more socket would exceed, or '' if there is none. */
  rejectionOf(identity: Identity): string {
    if (this.quotas.size === 0) return '';
    for (const scope of SCOPES) {
      const name = nameIn(scope, identity);
      const quota = this.quotas.get(scope + name) ?? this.quotas.get(scope + ANYONE);
      const key = keyOf(scope, identity);
      const used = (this.open[scope].get(key) ?? 0) + (this.elsewhere[scope].get(key) ?? 0);
      if (quota !== undefined && used >= quota)
        return `The ${scope.slice(0, -1)} ${name} has used up its quota of sockets (${quota}).`;
    }
    return '';
  }

  /** Records that a socket was opened (1) or closed (−1). */
  count(identity: Identity, by: 1 | -1): void {
    this.total += by;
    this.hasChanged = true;
    for (const scope of SCOPES) {
      const key = keyOf(scope, identity);
      const count = (this.open[scope].get(key) ?? 0) + by;
      if (count === 0) this.open[scope].delete(key);
      else this.open[scope].set(key, count);
    }
  }

  /** Returns the counts to report to other processes, if they have changed since the last call. */
  takeChanges(): SocketCounts | undefined {
    if (!this.hasChanged || this.quotas.size === 0) return undefined;
    this.hasChanged = false;
    return this.open;
  }
}

function nameIn(scope: (typeof SCOPES)[number], { principal, namespace }: Identity): string {
  return scope === 'principals' ? principal : namespace;
}

/** The name in the form that the workers use (lock/table/usage.ts). */
function keyOf(scope: (typeof SCOPES)[number], { caller }: Identity): string {
  const bytes = scope === 'principals' ? caller.principal : caller.prefix.subarray(0, -1);
  return Buffer.from(bytes).toString('latin1');
}
