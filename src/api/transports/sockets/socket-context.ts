/** What the sockets of clients share. */
import type { Routing } from '../../../cluster/routing/routing.ts';
import type { Traces } from '../../../platform/traces/traces.ts';
import type { KeyedTokens } from '../../../protocol/keyed-token.ts';
import type { ClusterStorage } from '../../../protocol/subprotocols.ts';
import type { Connections } from '../../connections/connections.ts';
import type { Coordinators } from '../../multi-step/coordinators.ts';
import type { Failures } from '../failures.ts';
import type { HeldConfirmations } from './held-confirmations.ts';
import type { FrameContext } from './held-frames.ts';
import type { SilentWaiters } from './silent-waiters.ts';

export interface SocketContext extends FrameContext {
  readonly clusterId: string;
  readonly restore: () => number;
  readonly storage: () => ClusterStorage;
  readonly region: string | undefined;
  readonly offersEarlyReleases: boolean;
  /** The number of client sockets besides the one that asks. */
  readonly load: () => number;
  readonly silentWaiters: SilentWaiters;
  readonly confirmations: HeldConfirmations;
  readonly connections: Connections;
  readonly routing: Routing;
  readonly requestTimeoutMs: number;
  readonly coordinators: Coordinators;
  readonly keyedTokens: KeyedTokens;
  readonly failures: Failures;
  /** undefined if tracing is off. */
  readonly traces: Traces | undefined;
}
