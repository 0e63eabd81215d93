/**
 * Minimal unary gRPC calls over one HTTP/2 connection, for benchmarks that must not measure a client library.
 * Calls have no deadline; a benchmark that hangs is killed instead.
 */
import { connect, constants, type ClientHttp2Session } from 'node:http2';
import { WireWriter } from '../../../src/storage/etcd/grpc/wire.ts';

const PREFIX_BYTES = 5;

/** Allocates a buffer for a message and writes its gRPC prefix. */
export function framed(messageBytes: number): WireWriter {
  const bytes = new Uint8Array(PREFIX_BYTES + messageBytes);
  new DataView(bytes.buffer).setUint32(1, messageBytes);
  return new WireWriter(bytes, PREFIX_BYTES);
}

export class GrpcConnection {
  private readonly session: ClientHttp2Session;

  constructor(endpoint: string) {
    this.session = connect(endpoint);
    // Each call in flight reports the error itself.
    this.session.on('error', () => {});
  }

  /**
   * `request` includes the prefix. Resolves with the response without its prefix; rejects unless the status
   * is OK.
   */
  call(path: string, request: Uint8Array): Promise<Uint8Array> {
    const stream = this.session.request({
      [constants.HTTP2_HEADER_METHOD]: 'POST',
      [constants.HTTP2_HEADER_PATH]: path,
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    stream.end(request);
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = [];
      let status = '';
      let message = '';
      const look = (headers: Record<string, unknown>): void => {
        status = String(headers['grpc-status'] ?? status);
        message = String(headers['grpc-message'] ?? message);
      };
      stream.on('data', (chunk: Buffer) => chunks.push(chunk));
      stream.on('response', look);
      stream.on('trailers', look);
      stream.on('error', reject);
      stream.on('end', () => {
        if (status === '0') resolve(Buffer.concat(chunks).subarray(PREFIX_BYTES));
        else reject(new Error(`${path} ended with ${status} ${decodeURIComponent(message)}`));
      });
    });
  }

  close(): void {
    this.session.close();
  }
}
