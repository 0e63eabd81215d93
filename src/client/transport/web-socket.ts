/** Uses a browser's own WebSocket and `fetch`. */
import type { Label } from '../process-owner.ts';

const NO_OWNER: Label = { text: '', bytes: new Uint8Array() };

/** A page has no process to name. */
export const processOwner = (): Label => NO_OWNER;

/** The certificates, in PEM, of the authorities that one client trusts besides those of its process. */
export type Trust = readonly string[];

/** What the variables add to the connections of a client or a command. */
export interface Access {
  readonly trust?: Trust | undefined;
  /** Tells the reader of a 401 where the key has come from. */
  readonly keyHint?: string | undefined;
}

/** The common part of the sockets of `ws` and browsers that is needed here. */
export interface AnySocket {
  binaryType: string;
  readonly protocol: string;
  addEventListener(event: 'open', listener: () => void): void;
  addEventListener(event: 'message', listener: (event: { data: unknown }) => void): void;
  addEventListener(event: 'close', listener: (event: { code: number; reason: string }) => void): void;
  addEventListener(event: 'error', listener: (event: { message?: string; error?: unknown }) => void): void;
  send(data: Uint8Array): void;
  close(): void;
  /** The following members exist only in Node. */
  terminate?(): void;
  cork?(isOn: boolean): void;
  keepProcess?(isWanted: boolean): void;
  requestId?: string | undefined;
}

/** Only Node calls `rejected`, with the HTTP response to the handshake, and follows `turn` (see `OpenLink`) and `trust`. */
export type OpenAnySocket = (
  url: string,
  protocols: string[],
  apiKey: string | undefined,
  rejected: (response: HttpResponse) => void,
  turn?: number,
  trust?: Trust,
) => Promise<AnySocket>;

declare const WebSocket: new (url: string, protocols: string[]) => AnySocket;

export const openAnySocket: OpenAnySocket = async (url, protocols, apiKey) => {
  // A web page can't set headers for a WebSocket, so the API key is sent as a protocol name.
  return new WebSocket(url, apiKey === undefined ? protocols : [...protocols, `holdfast.bearer.${apiKey}`]);
};

/** What a server says about its cluster. A proxy's response has none of it. */
export interface ClusterReport {
  /** The cluster's id. */
  readonly cluster?: string | undefined;
  /** `etcd` or `embedded`. */
  readonly storage?: string | undefined;
  /** Rises with each restore of the cluster; 0 if there was none. */
  readonly restore?: number | undefined;
}

export interface HttpResponse extends ClusterReport, Pick<Access, 'keyHint'> {
  readonly status: number;
  readonly text: string;
  /** The header `Location`. Only in Node, because `fetch` follows redirects. */
  readonly location?: string | undefined;
  /** The newest version of the protocols. Servers before 0.13.0 don't report it. */
  readonly protocol?: string | undefined;
  /** Whether the server asks the client to use another one. */
  readonly asksToMove?: boolean;
}

export type SendHttp = (url: string, request: RequestInit, trust?: Trust) => Promise<HttpResponse>;

export const sendHttp: SendHttp = async (url, request) => {
  if (typeof fetch !== 'function') throw new ReferenceError('fetch is not defined');
  const response = await fetch(url, request);
  const report = reportOf((name) => response.headers.get(name) ?? undefined);
  return { status: response.status, text: await response.text(), ...report };
};

/** Reads Holdfast's headers of a response. */
export function reportOf(
  header: (name: string) => string | undefined,
): Omit<HttpResponse, 'status' | 'text'> {
  const restore = header('holdfast-restore');
  return {
    cluster: header('holdfast-cluster'),
    storage: header('holdfast-storage'),
    restore: restore === undefined ? undefined : Number(restore),
    protocol: header('holdfast-protocol'),
    asksToMove: header('holdfast-move') !== undefined,
  };
}
