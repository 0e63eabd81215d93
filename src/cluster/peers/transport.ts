/** How a process opens and authenticates links to other processes. The simulation has its own transport. */
import { randomFillSync } from 'node:crypto';
import type { PeerIdentity } from './handshake.ts';
import type { LinkSettings } from './link.ts';
import { openWebSocket } from './wire.ts';

export type PeerTransport = Pick<LinkSettings, 'identity' | 'open' | 'random' | 'randomBytes'>;

export function webSocketTransport(identity: PeerIdentity): PeerTransport {
  return {
    identity,
    open: openWebSocket,
    random: Math.random,
    randomBytes: (bytes) => void randomFillSync(bytes),
  };
}
