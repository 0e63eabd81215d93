/**
 * Races WebSocket handshakes with the addresses of a host name. Node itself races only TCP connects, which
 * the kernel also completes for a server that is frozen.
 */
import dns from 'node:dns';
import type { LookupFunction, Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { NEXT_ADDRESS_MS } from '../../limits.ts';
import type { AnySocket } from '../web-socket.ts';

type Connect = (lookup: LookupFunction) => WebSocket;

/** Acts as the first socket that opens, or as the last one that fails. */
export class AddressRace implements AnySocket {
  binaryType = 'arraybuffer';
  protocol = '';
  requestId: string | undefined;
  readonly #connect: Connect;
  readonly #sockets = new Set<WebSocket>();
  readonly #listeners = new Map<string, (event: never) => void>();
  #winner: WebSocket | undefined;
  #stream: Socket | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** @param turn the index of the address to begin with */
  constructor(turn: number, connect: Connect) {
    this.#connect = connect;
    this.#start((host, options, found) =>
      dns.lookup(host, { ...options, all: true }, (error, addresses) =>
        error
          ? found(error, [])
          : this.#lookupOf(addresses.map((_, i) => addresses[(turn + i) % addresses.length]))(
              host,
              options,
              found,
            ),
      ),
    );
  }

  /** Takes one listener per event. */
  addEventListener(event: string, listener: (event: never) => void): void {
    this.#listeners.set(event, listener);
  }

  send(data: Uint8Array): void {
    this.#winner?.send(data);
  }

  cork(isOn: boolean): void {
    if (isOn) this.#stream?.cork();
    else this.#stream?.uncork();
  }

  /** Skips the closing handshake, which would keep the process alive if the server is dead. */
  close(): void {
    this.#keepOnly(undefined);
  }

  keepProcess(isWanted: boolean): void {
    if (isWanted) this.#stream?.ref();
    else this.#stream?.unref();
  }

  /** Each attempt gets all later addresses too, so that Node skips those that refuse the connection. */
  #lookupOf(addresses: dns.LookupAddress[]): LookupFunction {
    const [first, ...later] = addresses;
    if (later.length > 0 && this.#sockets.size > 0) {
      this.#timer = setTimeout(() => this.#start(this.#lookupOf(later)), NEXT_ADDRESS_MS);
    }
    // A connect can fail at once, and the socket has no error listener until a later tick.
    return (_host, { all }, found) =>
      void Promise.resolve().then(() =>
        all ? found(null, addresses) : found(null, first.address, first.family),
      );
  }

  #start(lookup: LookupFunction): void {
    const socket = this.#connect(lookup);
    this.#sockets.add(socket);
    socket.binaryType = 'arraybuffer';
    socket.on('upgrade', (response) => {
      this.#keepOnly(socket);
      this.#stream = response.socket;
      this.requestId = response.headers['x-request-id'] as string | undefined;
    });
    socket.on('open', () => (this.protocol = socket.protocol));
    for (const name of ['open', 'message', 'error', 'close'] as const) {
      socket.addEventListener(name, (event) => {
        if (this.#sockets.size === 1 && this.#sockets.has(socket))
          this.#listeners.get(name)?.(event as never);
      });
    }
    socket.on('close', () => {
      this.#sockets.delete(socket);
      if (this.#sockets.size === 0) clearTimeout(this.#timer);
    });
  }

  #keepOnly(winner: WebSocket | undefined): void {
    clearTimeout(this.#timer);
    this.#winner = winner;
    for (const socket of this.#sockets) {
      if (socket === winner) continue;
      this.#sockets.delete(socket);
      socket.terminate();
    }
  }
}
