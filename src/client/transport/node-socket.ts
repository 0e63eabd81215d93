/** Opens a WebSocket in Node with the package `ws`, which exposes the reason for a rejected handshake. */
import type { IncomingMessage } from 'node:http';
import { WebSocket } from 'ws';
import { IDLE_SOCKET_MS, REJECTION_CHARACTERS_MAX } from '../limits.ts';
import { AddressRace } from './address-race.ts';
import { type AnySocket, openAnySocket as openInBrowser } from './web-socket.ts';

export function openInNode(
  url: string,
  protocols: string[],
  apiKey: string | undefined,
  rejected: (status: number, text: string) => void,
  turn = 0,
): AnySocket | Promise<AnySocket> {
  // Jest's jsdom environment resolves `ws` to its stub for browsers, and has a WebSocket of its own.
  if (!WebSocket) return openInBrowser(url, protocols, apiKey, rejected);
  const headers = apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` };
  const options = { headers, perMessageDeflate: false, autoSelectFamily: true };
  // Bun replaces `ws` with its own module, which lacks the handshake's events and warns about their listeners.
  if (process.versions['bun']) return closedWhenIdle(new WebSocket(url, protocols, options));
  return new AddressRace(turn, (lookup) =>
    new WebSocket(url, protocols, { ...options, lookup }).on(
      'unexpected-response',
      (_request, response) => void textOf(response).then((text) => rejected(response.statusCode ?? 0, text)),
    ),
  );
}

/** For a socket that always keeps the process alive. The next call opens a new one. */
function closedWhenIdle(socket: WebSocket): AnySocket {
  let timer: NodeJS.Timeout | undefined;
  const keepProcess = (isWanted: boolean): void => {
    clearTimeout(timer);
    if (!isWanted) timer = setTimeout(() => socket.terminate(), IDLE_SOCKET_MS).unref();
  };
  return Object.assign(socket, { keepProcess }) as unknown as AnySocket;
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
