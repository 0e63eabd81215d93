/** Creates the coordinators of a process (coordination.ts). */
import type { Routing } from '../../cluster/routing/routing.ts';
import type { Clock } from '../../platform/clock.ts';
import { Atomic } from './atomic.ts';
import { InternalCalls } from './internal-calls.ts';
import type { Connections } from '../connections.ts';
import type { Coordinators } from './coordination.ts';
import { KnownSessions } from './known-sessions.ts';
import { Orphans } from '../orphans.ts';
import { Sessions } from './sessions.ts';
import { WaitsAndWatches } from './waits-and-watches.ts';

export interface CoordinatorsSettings {
  readonly connections: Connections;
  readonly routing: Routing;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

export function createCoordinators(
  settings: CoordinatorsSettings,
): Coordinators & { waits: WaitsAndWatches } {
  const { routing, connections, clock, requestTimeoutMs } = settings;
  const { locator, map } = routing;
  const slots = {
    map,
    slotOfKey: locator.slotOfKey.bind(locator),
    submitAt: routing.submitAt.bind(routing),
  };
  const calls = new InternalCalls({ connections, slots, clock, requestTimeoutMs });
  const known = new KnownSessions();
  const waits = new WaitsAndWatches(settings);
  const sessions = new Sessions({ calls, known, waits });
  const orphans = new Orphans(calls, connections);
  return { waits, sessions, atomic: new Atomic({ calls, known }), orphans };
}
