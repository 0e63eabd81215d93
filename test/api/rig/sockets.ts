/** WebSocket clients for the front's tests. */
import { WebSocket } from 'ws';
import { type Op, Kind, Op as OpCursor } from '../../../src/platform/op.ts';
import { OpResponse, ResponseBytes, readResponse, Section } from '../../../src/protocol/binary/response.ts';
import { GrowingBytes } from '../../../src/protocol/bytes.ts';
import { writeRequest } from '../../../loadtest/frames/write-request.ts';
import { decodeText, tokenText } from '../../../src/protocol/field-checks.ts';
import { until } from '../../../harness/patience.ts';

/** Ends a wait before the test's own time limit does, whose error does not show what the test waited for. */
const SILENCE_MS = 120_000;

export interface Closed {
  code: number;
  reason: string;
}

/** A client that stores all frames until the test reads them. */
export class Client {
  readonly ws: WebSocket;
  readonly frames: { data: Buffer; isBinary: boolean }[] = [];
  closed: Closed | undefined;
  private wake: () => void = () => {};

  constructor(url: string, protocols: string[], headers: Record<string, string> = {}) {
    const options = { headers, perMessageDeflate: false, handshakeTimeout: SILENCE_MS };
    this.ws = new WebSocket(url.replace('http', 'ws'), protocols, options);
    this.ws.on('message', (data, isBinary) => {
      this.frames.push({ data: data as Buffer, isBinary });
      this.wake();
    });
    this.ws.on('close', (code, reason) => {
      this.closed = { code, reason: reason.toString() };
      this.wake();
    });
    // An error is followed by a close.
    this.ws.on('error', () => {});
  }

  static async open(
    url: string,
    protocols: string | string[] = [],
    headers?: Record<string, string>,
  ): Promise<Client> {
    const client = new Client(`${url}/v1/ws`, [protocols].flat(), headers);
    await new Promise((resolve, reject) => client.ws.once('open', resolve).once('error', reject));
    return client;
  }

  async frame(): Promise<Buffer> {
    if (this.frames.length === 0 && this.closed === undefined) {
      const timer = setTimeout(() => this.wake(), SILENCE_MS).unref();
      await new Promise<void>((resolve) => (this.wake = resolve));
      clearTimeout(timer);
    }
    if (this.frames.length === 0) throw new Error(`no frame; closed: ${JSON.stringify(this.closed)}`);
    return this.frames.shift()!.data;
  }

  end(): Promise<Closed> {
    return until(() => this.closed ?? false);
  }
}

const opened: Client[] = [];

/** Opens a client that `closeClients` or `terminateClients` must end after the test. */
export async function open({ url }: { readonly url: string }, protocol: string): Promise<Client> {
  const client = await Client.open(url, protocol);
  opened.push(client);
  return client;
}

export async function closeClients(): Promise<void> {
  for (const client of opened.splice(0)) {
    client.ws.close();
    await client.end();
  }
}

export function terminateClients(): void {
  for (const { ws } of opened.splice(0)) ws.terminate();
}

/** The next frame of a JSON socket. */
export async function message(client: Client): Promise<Record<string, unknown>> {
  return JSON.parse((await client.frame()).toString()) as Record<string, unknown>;
}

export type JsonResponse = Record<string, unknown> & { id: unknown; status: number };

/** Collects `count` responses, however they are grouped into frames. */
export async function jsonResponses(client: Client, count: number): Promise<JsonResponse[]> {
  const responses: JsonResponse[] = [];
  while (responses.length < count)
    responses.push(
      ...[JSON.parse((await client.frame()).toString()) as JsonResponse | JsonResponse[]].flat(),
    );
  return responses;
}

export interface BinaryResponse {
  id: number;
  status: number;
  code: number;
  sections: number;
  fencingToken: number;
  lockToken: string;
  owner: string;
  detail: string;
  response: OpResponse;
}

export async function binaryResponses(client: Client, count: number): Promise<BinaryResponse[]> {
  const responses: BinaryResponse[] = [];
  while (responses.length < count) responses.push(...decodeResponses(await client.frame()));
  return responses;
}

export function decodeResponses(frame: Buffer): BinaryResponse[] {
  const source = new ResponseBytes(new Uint8Array(frame).buffer, frame.length);
  const responses: BinaryResponse[] = [];
  for (let at = 0; at < frame.length;) {
    const response = new OpResponse();
    at = readResponse(source, at, response);
    const { id, status, code, sections, fencingToken } = response;
    responses.push({
      id,
      status,
      code,
      sections,
      fencingToken,
      lockToken:
        sections & Section.token
          ? tokenText(response.tokenBytes, response.tokenAt, response.tokenLength)
          : '',
      owner: decodeText(response.ownerBytes, response.ownerAt, response.ownerLength),
      detail:
        sections & Section.detail
          ? decodeText(response.detailBytes, response.detailAt, response.detailLength)
          : '',
      response,
    });
  }
  return responses;
}

export interface Request {
  kind?: number;
  id?: number;
  /** For a session: the byte 1, then its id. */
  name?: string | Uint8Array;
  token?: Uint8Array | string;
  owner?: string;
  session?: string;
  metadata?: string;
  ttlMs?: number;
  fencingToken?: number;
  isEarly?: boolean;
  flags?: number;
  waitMs?: number;
}

/** Builds a frame with these requests. */
export function frameOf(...requests: Request[]): Buffer {
  const out = new GrowingBytes();
  for (const request of requests) writeRequest(out, opOf(request));
  return Buffer.from(out.bytes.slice(0, out.length));
}

function opOf(request: Request): Op {
  const texts = [
    request.name ?? '',
    request.token ?? '',
    request.owner ?? '',
    request.metadata ?? '',
    request.session ?? '',
  ].map((text) => Buffer.from(text as string));
  const op = new OpCursor();
  op.kind = request.kind ?? Kind.acquire;
  op.id = request.id ?? 1;
  op.flags = request.flags ?? 0;
  op.ttlMs = request.ttlMs ?? 0;
  op.argument = request.fencingToken ?? 0;
  if (request.isEarly) op.isEarly = true;
  op.waitMs = request.waitMs ?? 0;
  op.bytes = Buffer.concat(texts);
  [op.keyLength, op.tokenLength, op.ownerLength, op.metadataLength, op.sessionLength] = texts.map(
    ({ length }) => length,
  );
  op.tokenAt = op.keyLength;
  op.ownerAt = op.tokenAt + op.tokenLength;
  op.metadataAt = op.ownerAt + op.ownerLength;
  op.sessionAt = op.metadataAt + op.metadataLength;
  return op;
}
