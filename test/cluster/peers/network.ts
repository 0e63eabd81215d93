/** A network in memory between links and peer sockets. Every message waits until the test delivers it. */
import {
  type PeerContext,
  type PeerWriter,
  PeerSocket,
} from '../../../src/api/transports/sockets/peer-socket.ts';
import type { OpenWire, Wire, WireEvents } from '../../../src/cluster/peers/wire.ts';

/** The process that accepts links at an address. */
interface Listener {
  readonly context: PeerContext;
  readonly sockets: PeerSocket[];
}

interface Message {
  readonly size: number;
  readonly arrive: () => void;
}

/** One WebSocket: a queue of messages for each direction. A test can pause either. */
export class Cable {
  readonly there: Message[] = [];
  readonly back: Message[] = [];
  readonly sent: Uint8Array[] = [];
  holdThere = false;
  holdBack = false;
  closedWith: { code: number; reason: string } | undefined;
  readonly cut: (reason: string) => void;

  constructor(cut: (reason: string) => void) {
    this.cut = cut;
  }
}

/** Connects links with the owners that are registered at addresses. */
export class Network {
  readonly cables: Cable[] = [];
  readonly owners = new Map<string, Listener>();
  from = '127.0.0.1';
  /** Messages are lost, as if the other machine had lost its power. */
  dead = false;

  readonly open: OpenWire = (address, events) => {
    const owner = this.owners.get(address);
    const { wire, cable } = owner === undefined ? this.reject(events) : this.connect(owner, events);
    this.cables.push(cable);
    return wire;
  };

  get cable(): Cable {
    return this.cables[this.cables.length - 1];
  }

  /** Delivers messages until none is left, and ends event-loop turns in between. */
  run(...turns: { end(): void }[]): void {
    for (let i = 0; i < 10; i++) {
      for (const turn of turns) turn.end();
      for (const cable of [...this.cables]) {
        if (!cable.holdThere) for (const message of cable.there.splice(0)) message.arrive();
        if (!cable.holdBack) for (const message of cable.back.splice(0)) message.arrive();
      }
    }
  }

  private reject(events: WireEvents): { wire: Wire; cable: Cable } {
    const cable = new Cable(() => {});
    if (!this.dead) cable.back.push({ size: 0, arrive: () => events.closed('connect ECONNREFUSED') });
    return { cable, wire: { send() {}, unsent: 0, close: () => void cable.back.splice(0) } };
  }

  private connect(owner: Listener, events: WireEvents): { wire: Wire; cable: Cable } {
    let over = false;
    let gone = false;
    let socket: PeerSocket | undefined;
    const leave = (): void => {
      if (gone) return;
      gone = true;
      socket?.closed();
    };
    const end = (reason: string): void => {
      if (over) return;
      over = true;
      events.closed(reason);
    };
    const cable = new Cable((reason) => {
      cable.there.splice(0);
      cable.back.splice(0);
      leave();
      end(reason);
    });
    const put = (line: Message[], size: number, arrive: () => void): void => {
      if (!this.dead) line.push({ size, arrive });
    };
    const writer: PeerWriter = {
      send: (message) => {
        const copy = Uint8Array.from(message);
        put(cable.back, copy.length, () => over || events.message(copy));
      },
      end: (code, reason) => {
        cable.closedWith ??= { code, reason };
        put(cable.back, 0, () => end(reason));
        put(cable.back, 0, leave);
      },
      cut: () => void put(cable.back, 0, () => cable.cut('cut')),
      gone: () => {},
    };
    put(cable.there, 0, () => {
      socket = new PeerSocket(owner.context, writer, this.from);
      owner.sockets.push(socket);
      put(cable.back, 0, () => over || events.opened());
    });
    const wire: Wire = {
      send: (frame) => {
        const copy = Uint8Array.from(frame);
        cable.sent.push(copy);
        put(cable.there, copy.length, () => gone || socket?.message(copy.buffer, true));
      },
      get unsent() {
        return cable.holdThere ? cable.there.reduce((sum, { size }) => sum + size, 0) : 0;
      },
      close: () => {
        over = true;
        put(cable.there, 0, leave);
      },
    };
    return { wire, cable };
  }
}
