/** Opens a WebSocket in Node with the package `ws`, which exposes the reason for a rejected handshake. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { type ClientOptions, WebSocket } from 'ws';
import { IDLE_SOCKET_MS, REJECTION_CHARACTERS_MAX } from '../../limits.ts';
import { AddressRace } from './address-race.ts';
import { openTunnel, proxyFor } from './forward-proxy.ts';
import { explainHangUp } from './hang-up.ts';
import { bunOptionsOf, type TlsOptions, tlsOptionsOf } from '../trust.ts';
import {
  type AnySocket,
  type HttpResponse,
  openAnySocket as openInBrowser,
  type Trust,
} from '../web-socket.ts';

export function openInNode(
  url: string,
  protocols: string[],
  apiKey: string | undefined,
  rejected: (response: HttpResponse) => void,
  turn = 0,
  trust?: Trust,
): AnySocket | Promise<AnySocket> {
  if (!WebSocket && trust) throw new Error("this WebSocket can't trust HOLDFAST_CA");
  // Jest's jsdom environment resolves `ws` to its stub for browsers, and has a WebSocket of its own.
  if (!WebSocket) return openInBrowser(url, protocols, apiKey, rejected);
  const headers = apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` };
  if (process.versions['bun']) return openInBun(url, { protocols, headers, ...bunOptionsOf(trust) });
  const target = new URL(url);
  const tls = tlsOptionsOf(trust);
  const open = (options: ClientOptions): WebSocket =>
    new WebSocket(url, protocols, { headers, perMessageDeflate: false, ...options })
      // Once the socket is open, a reset causes no such event.
      .on('error', (error) => explainHangUp(error, target))
      .on('unexpected-response', (_request, response) => {
        const {
          statusCode = 0,
          headers: { location },
        } = response;
        void textOf(response).then((text) => rejected({ status: statusCode, text, location }));
      });
  const proxy = proxyFor(target);
  // A proxy resolves the host name itself, so that race has only one socket.
  return new AddressRace(turn, (lookup) =>
    proxy
      ? openThrough(proxy, target, tls, open)
      : open({ autoSelectFamily: true, lookup, ...tls } as ClientOptions),
  );
}

function openThrough(
  proxy: URL,
  target: URL,
  tls: TlsOptions,
  open: (options: ClientOptions) => WebSocket,
): WebSocket {
  const aborter = new AbortController();
  const createConnection = (
    _options: unknown,
    connected: (error: Error | null, socket?: Socket) => void,
  ): void =>
    void openTunnel(proxy, target, aborter.signal, tls).then((socket) => connected(null, socket), connected);
  // Node also accepts a socket through the callback, which the types of `ws` don't know.
  return open({ createConnection } as unknown as ClientOptions).on('close', () => aborter.abort());
}

/**
 * Bun has a WebSocket of its own in the place of `ws`. It always keeps the process alive, so it is closed as soon as it
 * is idle. The next call opens a new one.
 */
function openInBun(url: string, options: object): AnySocket {
  const bun = globalThis as unknown as { WebSocket: new (url: string, options: object) => AnySocket };
  const socket = new bun.WebSocket(url, options);
  let timer: NodeJS.Timeout | undefined;
  socket.keepProcess = (isWanted) => {
    clearTimeout(timer);
    if (!isWanted) timer = setTimeout(() => socket.terminate?.(), IDLE_SOCKET_MS).unref();
  };
  return socket;
}

async function textOf(response: IncomingMessage): Promise<string> {
  let text = '';
  try {
    for await (const chunk of response.setEncoding('utf8')) {
      text += String(chunk);
      if (text.length > REJECTION_CHARACTERS_MAX) break;
    }
  } catch {
    // The text that was read so far is enough.
  }
  return text;
}
