/**
 * Writes one HTTP response at a time: `beginHead`, any number of `addHeader`, then `send` or `sendWithoutBody`.
 *
 * The head is assembled from encoded phrases in one buffer. Concatenating strings, and letting the listener
 * flatten and encode them, takes several times as long.
 */
import { STATUS_CODES } from 'node:http';
import { Phrase, TextWriter } from '../../../platform/text-writer.ts';
import { type ClusterStorage, NEWEST_VERSION } from '../../../protocol/subprotocols.ts';
import type { HttpResponse } from '../listeners/listener.ts';
import { writeRequestId } from './request-id.ts';

/**
 * Replaces the 503 of `overloaded` for a proxy that retries 503 at once on another process, which would forward the
 * request to the same owner. The proxy restores the status (deploy/haproxy/haproxy.cfg).
 */
export const NOT_FOR_RETRY_STATUS = 529;

/** What every response says about the cluster. All are undefined during startup, until the shards have been read. */
export interface ClusterHeaders {
  readonly clusterId?: string;
  readonly storage?: () => ClusterStorage;
  /** See `ClusterRecord.restore`. */
  readonly restore?: () => number;
}

/** For all headers except the origin, which is as long as the client makes it. */
const HEAD_BYTES = 16 * 1024;

const STATUS_LINES = new Map(
  Object.entries({ ...STATUS_CODES, [NOT_FOR_RETRY_STATUS]: 'Overloaded' }).map(([status, text]) => [
    Number(status),
    new Phrase(`${status} ${text}\r\nX-Request-Id: `),
  ]),
);

const EXPOSED = new Phrase(
  '\r\nAccess-Control-Expose-Headers: X-Request-Id, Retry-After, Holdfast-Cluster, Holdfast-Protocol, Holdfast-Restore, Holdfast-Storage\r\nVary: Origin',
);

const head = new TextWriter(2 * HEAD_BYTES);

/** The cluster's headers as they were last encoded. */
let encoded: {
  readonly clusterId?: string | undefined;
  readonly storage?: ClusterStorage | undefined;
  readonly restore?: number | undefined;
  readonly lines: Phrase;
} = { lines: new Phrase('') };

/** The arguments of the functions that `cork` calls. It calls them at once, so this saves a closure per response. */
const sending: { response: HttpResponse | undefined; body: Uint8Array } = {
  response: undefined,
  body: new Uint8Array(0),
};

/** Encodes a header that many responses have. */
export function headerLine(name: string, value: string): Phrase {
  return new Phrase(`\r\n${name}: ${value}`);
}

/** @param origin whose pages may read the response, or '' */
export function beginHead(
  status: number,
  id: string | number,
  caching: Phrase,
  cluster: ClusterHeaders,
  origin: string,
): void {
  head.at = 0;
  head.ensureCapacity(HEAD_BYTES + origin.length);
  head.phrase(STATUS_LINES.get(status)!);
  writeRequestId(head, id);
  head.phrase(caching);
  head.phrase(linesOf(cluster));
  if (origin === '') return;
  addHeader('Access-Control-Allow-Origin', origin);
  head.phrase(EXPOSED);
}

export function addLine(line: Phrase): void {
  head.phrase(line);
}

/** The listeners read headers as Latin-1, so a value is written back the same way. */
export function addHeader(name: string, value: string): void {
  head.ascii(`\r\n${name}: ${value}`);
}

/** Adds `Content-Length`. The caller may reuse `body` afterwards. */
export function send(response: HttpResponse, body: Uint8Array, closesConnection: boolean): void {
  sending.response = response;
  sending.body = body;
  response.cork(closesConnection ? writeLast : writeBody);
}

export function sendWithoutBody(response: HttpResponse): void {
  sending.response = response;
  response.cork(writeHead);
}

function writeHead(): void {
  const response = sending.response!;
  response.writeStatus(head.part(0));
  response.endWithoutBody();
}

function writeLast(): void {
  const response = sending.response!;
  response.writeStatus(head.part(0));
  response.end(sending.body, true);
}

/**
 * `end` would buffer without limit for a client that pipelines requests and reads nothing. After `tryEnd`, the
 * response stays open until the kernel has taken it, and a request behind an open one closes the connection.
 */
function writeBody(): void {
  const { body } = sending;
  const response = sending.response!;
  response.writeStatus(head.part(0));
  if (!response.tryEnd(body, body.length)[1]) sendRestLater(response, body);
}

function sendRestLater(response: HttpResponse, body: Uint8Array): void {
  const { length } = body;
  const sent = response.getWriteOffset();
  const rest = Buffer.copyBytesFrom(body, sent);
  response.onWritable((offset) => response.tryEnd(rest.subarray(offset - sent), length)[0]);
}

function linesOf(cluster: ClusterHeaders): Phrase {
  const { clusterId } = cluster;
  const storage = cluster.storage?.();
  const restore = cluster.restore?.();
  if (clusterId !== encoded.clusterId || storage !== encoded.storage || restore !== encoded.restore) {
    let lines = clusterId === undefined ? '' : `\r\nHoldfast-Cluster: ${clusterId}`;
    if (storage !== undefined) lines += `\r\nHoldfast-Storage: ${storage}`;
    if (restore !== undefined)
      lines += `\r\nHoldfast-Restore: ${restore}\r\nHoldfast-Protocol: ${NEWEST_VERSION}`;
    encoded = { clusterId, storage, restore, lines: new Phrase(lines) };
  }
  return encoded.lines;
}
