/** Adds direct routing to the model's servers and machines. */
import { routesEvent } from '../../../src/api/transports/sockets/routes-event.ts';
import type { Host } from '../../../src/client/transport/host.ts';
import { SlotSet } from '../../../src/platform/slot-set.ts';
import type { Machine } from '../model-machine.ts';
import { ModelServer, type Peer } from '../model-server.ts';

export const SLOTS = 64;

export class RoutedServer extends ModelServer {
  hashKey = { k0: 1, k1: 2 };
  private owned = '';
  private readonly sockets = new Set<(frame: Uint8Array) => void>();

  /** Only changes what the server tells its clients. */
  own(isOwn: (slot: number) => boolean): void {
    const slots = new SlotSet();
    for (let slot = 0; slot < SLOTS; slot++) if (isOwn(slot)) slots.add(slot);
    this.owned = Buffer.from(slots.bytes).toString('base64');
    for (const send of this.sockets) send(this.event());
  }

  override accept(send: (frame: Uint8Array) => void, close: () => void): Peer {
    const peer = super.accept(send, close);
    return {
      received: (frame) => {
        peer.received(frame);
        if (!this.sockets.has(send)) send(this.event());
        this.sockets.add(send);
      },
      closed: () => {
        this.sockets.delete(send);
        peer.closed();
      },
    };
  }

  private event(): Uint8Array {
    return routesEvent(
      { process: '', hashKey: this.hashKey, places: [{ name: '', slots: SLOTS }] },
      'default',
      this.owned,
    );
  }
}

/** Its servers select the first subprotocol. */
export function routedHost(machine: Machine): Host {
  const host = machine.host();
  return {
    ...host,
    openSocket: (url, apiKey, events, turn, protocols) =>
      host.openSocket(url, apiKey, { ...events, opened: () => events.opened('', protocols![0]) }, turn),
  };
}
