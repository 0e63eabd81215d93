/**
 * The states of a `Connection`.
 *
 *   idle ─call► dialing ─found─► linked ─the link closes, or its server drains─► dialing
 *                  │               ├─asked to move─► linked, with one round of dialing
 *                  │               ├─can't serve a call─► leaving ─either server works─► linked
 *                  │               └─no response─► silent ─either server works─► linked
 *                  └─rejected─► idle: every open call fails
 *   only background calls are open ─► resting ─► dialing
 *   no lock or call for IDLE_MS ─► idle
 *   any ─finish─► closed
 */
import type { Call } from './call.ts';
import type { FlowControl } from './flow-control.ts';
import type { Link } from './link.ts';

/** What the states with a link have in common. */
export interface InUse {
  readonly link: Link;
  readonly linkedAt: number;
  readonly flow: FlowControl;
}

interface Unlinked {
  readonly link?: undefined;
  readonly flow?: undefined;
}

interface Idle extends Unlinked {
  readonly name: 'idle';
}

interface Dialing extends Unlinked {
  readonly name: 'dialing';
  /** Whether it dials only for the background calls that have outlasted a rest. */
  readonly isAfterRest: boolean;
}

interface Linked extends InUse {
  readonly name: 'linked';
}

/** It looks for another server, and keeps the link meanwhile, which may yet serve the call. */
interface Leaving extends InUse {
  readonly name: 'leaving';
  readonly unserved: Call;
}

/** It looks for another server, and keeps the link meanwhile, whose server may merely be slow. */
interface Silent extends InUse {
  readonly name: 'silent';
  readonly since: number;
  /** Set if the connection was already leaving. It goes on with that if the server responds again. */
  readonly unserved: Call | undefined;
}

/** The process may exit. If it doesn't, the background calls are retried later. */
interface Resting extends Unlinked {
  readonly name: 'resting';
}

interface Closed extends Unlinked {
  readonly name: 'closed';
}

export type ConnectionState = Idle | Dialing | Linked | Leaving | Silent | Resting | Closed;

/** Returns the call for which the connection is looking for another server. */
export function unservedOf(state: ConnectionState): Call | undefined {
  return 'unserved' in state ? state.unserved : undefined;
}

export function inUseOf({ link, linkedAt, flow }: InUse): InUse {
  return { link, linkedAt, flow };
}
