/** HTTP/2 connections of `node:http2`, to compare Holdfast's own with. */
import { connect, constants } from 'node:http2';
import type { ClientHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import type { Address } from '../../../../src/storage/etcd/grpc/addresses.ts';
import type { Certificates } from '../../../../src/storage/etcd/grpc/credentials.ts';
import {
  headersOf,
  NEEDS_LEADER,
  openSocket,
  timeoutText,
} from '../../../../src/storage/etcd/grpc/transport.ts';
import type {
  OpenTransport,
  Receiver,
  Request,
  Transport,
  TransportEvents,
} from '../../../../src/storage/etcd/grpc/transport.ts';

export const openNodeHttp2: OpenTransport = (endpoint, certificates, events) =>
  new NodeHttp2(endpoint, certificates, events);

class NodeHttp2 implements Transport {
  private readonly endpoint: Address;
  private readonly socket: Socket;
  private readonly http2: ClientHttp2Session;

  constructor(endpoint: Address, certificates: Certificates | undefined, events: TransportEvents) {
    this.endpoint = endpoint;
    this.socket = openSocket(endpoint, certificates);
    this.socket.on('error', (error) => events.lost(error.message));
    this.http2 = connect(endpoint.url, {
      createConnection: () => this.socket,
      settings: { enablePush: false },
    });
    this.http2.on('error', (error) => events.lost(error.message));
    this.http2.on('close', () => events.lost('connection closed'));
    this.http2.on('goaway', () => events.goingAway());
    this.http2.once('remoteSettings', () => events.ready());
  }

  get isOpen(): boolean {
    return !this.http2.closed;
  }

  request({ path, token, timeoutMs, needsLeader, pieces }: Request, receiver: Receiver): void {
    const stream = this.http2.request({
      ...headersOf(this.endpoint, path, token),
      ...(needsLeader && Object.fromEntries([NEEDS_LEADER])),
      ...(timeoutMs !== undefined && { 'grpc-timeout': timeoutText(timeoutMs) }),
    });
    const onHeaders = (headers: Record<string, unknown>) =>
      receiver.headers((name) => (headers[name] === undefined ? undefined : String(headers[name])));
    stream.on('response', onHeaders);
    stream.on('trailers', onHeaders);
    stream.on('data', (chunk: Buffer) => {
      if (!receiver.data(chunk)) stream.close(constants.NGHTTP2_CANCEL);
    });
    stream.on('error', () => undefined);
    stream.on('close', () => receiver.closed(stream.rstCode === constants.NGHTTP2_REFUSED_STREAM));
    for (let i = 0; i < pieces.length - 1; i++) stream.write(pieces[i]);
    stream.end(pieces[pieces.length - 1]);
  }

  ping(responded: () => void): void {
    if (this.http2.destroyed) return;
    this.http2.ping((error) => {
      if (error === null) responded();
    });
  }

  destroy(): void {
    this.socket.destroy();
    this.http2.destroy();
  }
}
