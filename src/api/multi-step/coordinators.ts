/** Creates the coordinators of a process (coordination.ts), and chooses the one for an op. */
import type { Routing } from '../../cluster/routing/routing.ts';
import { Kind, type Op } from '../../platform/op.ts';
import { isSessionKind } from '../../protocol/field-checks.ts';
import { Atomic } from './atomic.ts';
import { InternalCalls } from './internal-calls.ts';
import type { AtomicBatches, Coordinator, SessionCoordinator, Waits } from './coordination.ts';
import { KnownSessions } from './sessions/known-sessions.ts';
import { Orphans } from './orphans.ts';
import { Sessions } from './sessions/sessions.ts';
import { WaitsAndWatches, type WaitsContext } from './waits-and-watches.ts';

/** The coordinators of a process. */
export interface Coordinators {
  readonly waits: Waits;
  readonly sessions: SessionCoordinator;
  readonly atomic: AtomicBatches;
  readonly orphans: Orphans;
  readonly calls: InternalCalls;
}

/**
 * Returns the coordinator for `op`, or undefined for a single op, which goes directly to routing, or to
 * `Waits.begin` if it has a `waitMs`.
 */
export function coordinatorOf(op: Op, { waits, sessions }: Coordinators): Coordinator | undefined {
  if (op.sessionLength !== 0 || isSessionKind(op.kind)) return sessions;
  return op.kind === Kind.watch ? waits : undefined;
}

export interface CoordinatorsSettings extends WaitsContext {
  readonly routing: Routing;
}

export function createCoordinators(
  settings: CoordinatorsSettings,
): Coordinators & { waits: WaitsAndWatches } {
  const { routing, connections, clock, requestTimeoutMs } = settings;
  const { locator, map } = routing;
  const slots = {
    map,
    slotOfKey: locator.slotOfKey.bind(locator),
    placeAround: locator.placeAround.bind(locator),
    submitAt: routing.submitAt.bind(routing),
  };
  // Created first, so that sweeps and shutdown reach it before the calls that adopt its first attempts.
  const waits: WaitsAndWatches = new WaitsAndWatches(settings, {
    adopt: (op) => sessions.adopt(op),
    responses: (source, at, end) => calls.responses(source, at, end),
    reject: (id, code) => calls.reject(id, code),
  });
  const calls = new InternalCalls({ connections, slots, clock, requestTimeoutMs });
  const known = new KnownSessions();
  const sessions = new Sessions({ calls, known, waits });
  const orphans = new Orphans(calls, connections);
  return { waits, sessions, atomic: new Atomic({ calls, known }), orphans, calls };
}
