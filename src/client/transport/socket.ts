/** One WebSocket: the package `ws` in Node, the browser's own elsewhere. */
import { openAnySocket } from './any-socket.ts';
import type { Access, AnySocket, HttpResponse } from './web-socket.ts';
import type { JsonResponse } from './http.ts';
import {
  badRequest,
  HoldfastError,
  isRetryable,
  quote,
  UnavailableError,
  unsupportedRuntime,
} from '../errors.ts';
import { PROTOCOLS } from '../protocol/wire.ts';

const NOT_READY = 'the service is not ready';

export interface SocketEvents {
  /** `requestId` is the id of the handshake request, if known. Browsers don't expose it. */
  opened(requestId?: string, protocol?: string): void;
  /** The memory of `frame` may be reused after the call. */
  received(frame: Uint8Array): void;
  /** Called once, even if the socket never opened. Reconnecting helps only if the error is retryable. */
  closed(error: HoldfastError): void;
}

export interface Socket {
  /** Call this only while the socket is open. Copies the frame. */
  send(frame: Uint8Array): void;
  /** While it is on, frames are collected for one write, where the runtime allows that. */
  cork?(isOn: boolean): void;
  /** Closes the socket. It reports no more events. */
  close(): void;
  /** Whether the socket alone must keep the process alive. */
  keepProcess(isWanted: boolean): void;
}

export type OpenSocket = (
  url: string,
  apiKey: string | undefined,
  events: SocketEvents,
  turn: number,
  protocols?: string[],
  access?: Access,
) => Socket;

export const openSocket: OpenSocket = (...parameters) => new HostSocket(...parameters);

class HostSocket implements Socket {
  readonly #url: string;
  #events: SocketEvents | undefined;
  #socket: AnySocket | undefined;
  #cause: unknown;

  constructor(
    url: string,
    apiKey: string | undefined,
    events: SocketEvents,
    turn: number,
    protocols = PROTOCOLS,
    access: Access = {},
  ) {
    this.#url = url;
    this.#events = events;
    this.#open(apiKey, turn, protocols, access).catch((error: Error) => {
      // A browser rejects a key that can't be a protocol name, with a message that shows the key.
      const isBadKey = apiKey !== undefined && error.name === 'SyntaxError' && /[^\w.-]/.test(apiKey);
      this.#end(
        isBadKey
          ? badRequest("apiKey has a character that a browser can't send")
          : unsupportedRuntime('open a WebSocket', error),
      );
    });
  }

  send(frame: Uint8Array): void {
    try {
      this.#socket?.send(frame);
    } catch (error) {
      // A failure of the network never throws here. The report waits until the caller has finished its frames.
      void Promise.resolve().then(() => this.#end(unsupportedRuntime('write to a WebSocket', error)));
    }
  }

  cork(isOn: boolean): void {
    this.#socket?.cork?.(isOn);
  }

  close(): void {
    this.#events = undefined;
    const socket = this.#socket;
    // A closing handshake with a dead server would keep the process alive.
    if (socket?.terminate) socket.terminate();
    else socket?.close();
  }

  keepProcess(isWanted: boolean): void {
    this.#socket?.keepProcess?.(isWanted);
  }

  async #open(apiKey: string | undefined, turn: number, protocols: string[], access: Access): Promise<void> {
    const rejected = (response: HttpResponse): void => {
      this.#end(rejectionOf(this.#url, { ...response, keyHint: access.keyHint }));
      this.close();
    };
    const socket = await openAnySocket(this.#url, protocols, apiKey, rejected, turn, access.trust);
    this.#socket = socket;
    socket.binaryType = 'arraybuffer';
    socket.addEventListener('open', () => this.#events?.opened(socket.requestId, socket.protocol));
    socket.addEventListener('message', ({ data }) => {
      // The service sends no text frames.
      if (typeof data !== 'string') this.#events?.received(new Uint8Array(data as ArrayBuffer));
    });
    socket.addEventListener('error', ({ error, message }) => (this.#cause = error ?? message));
    // Even the close code for a revoked key is retryable: the key may only have changed, which the next
    // handshake will show.
    socket.addEventListener('close', ({ code, reason }) => {
      this.#end(this.#unavailable(this.#cause ?? new Error(`closed with ${code} ${reason}`)));
    });
    // Closing a connecting socket emits `error`, which crashes the process unless there is a listener.
    if (!this.#events) this.close();
  }

  #unavailable(cause: unknown): HoldfastError {
    return new UnavailableError(`No connection to ${this.#url}`, cause);
  }

  #end(error: HoldfastError): void {
    const events = this.#events;
    this.#events = undefined;
    events?.closed(error);
  }
}

/**
 * Converts an HTTP response that is not about a lock to an error. Only Holdfast's own errors can be
 * final. A proxy's error is always retryable, because it may clear when the service is back.
 */
export function rejectionOf(url: string, { status, text, location, keyHint }: HttpResponse): HoldfastError {
  const json = jsonOf(text);
  const message = `${url} responded with status ${status}`;
  if (!isProblem(json)) {
    // The query of a login page may have secrets.
    const redirect = location && `it redirects to ${quote(location.split(/[?#]/)[0])}`;
    const what = redirect || (json?.ready === false ? NOT_READY : "that is not Holdfast's response");
    return new HoldfastError(`status_${status}`, `${message}: ${what}`, { retryable: true });
  }
  const { code, detail = '' } = json;
  const retryable = isRetryable(code, status);
  const hint = (status === 401 && keyHint) || '';
  return new HoldfastError(code, `${message} ${code} ${detail} ${hint}`.trim(), { retryable });
}

/** Whether Holdfast itself has rejected a connection for the moment, and not a proxy or the network. */
export function isBusyServer({ code, message, retryable }: HoldfastError): boolean {
  return retryable && (!/^(unavailable|status_)/.test(code) || message.endsWith(NOT_READY));
}

/** Whether this is a problem document of Holdfast. The JSON errors of gateways may have a `code` too. */
export function isProblem(json: JsonResponse | undefined): json is JsonResponse & { code: string } {
  return json?.type === `urn:holdfast:error:${json?.code}`;
}

/** Returns undefined if the text is not a JSON object, for example when a proxy wrote it. */
export function jsonOf(text: string): JsonResponse | undefined {
  try {
    const value: unknown = JSON.parse(text || '{}');
    return value === Object(value) ? (value as JsonResponse) : undefined;
  } catch {
    return undefined;
  }
}
