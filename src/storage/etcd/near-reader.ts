/**
 * Reads the state at a given revision from the current member alone. Linearizable reads wait until a
 * quorum has confirmed the leader, which may cost a cross-region round trip per page.
 *
 * If the member has not reached that revision yet, or has compacted it, the reader makes one
 * linearizable read, and uses the revision of that read from then on.
 */
import type { KeyValue, Page, RangeOptions, Reader } from '../store.ts';
import type { Channel } from './channel/channel.ts';
import { EtcdError, GrpcStatus } from './grpc/failure.ts';
import { decodePage } from './grpc/messages.ts';
import { Method } from './grpc/methods.ts';
import { decodeTxn, encodeRange, encodeReads, type RangeRequest } from './grpc/rare-messages.ts';

type Point = Pick<RangeRequest, 'revision' | 'serializable'>;

const NEWEST: Point = {};

export class NearReader implements Reader {
  private readonly channel: Channel;
  private revision: number;

  constructor(channel: Channel, revision: number) {
    this.channel = channel;
    this.revision = revision;
  }

  range(from: string, to: string, { limit }: Pick<RangeOptions, 'limit'>): Promise<Page> {
    return this.read((point) => {
      const request = encodeRange({ key: from, to, limit, ...point });
      return this.channel.request('idempotent', Method.range, request, decodePage);
    });
  }

  async getMany(keys: readonly string[]): Promise<readonly KeyValue[]> {
    if (keys.length === 0) return [];
    const { found } = await this.read((point) => {
      const request = encodeReads(keys.map((key) => ({ key, limit: 1, ...point })));
      return this.channel.request('idempotent', Method.txn, request, decodeTxn);
    });
    return found;
  }

  private async read<Result extends { readonly revision: number }>(
    read: (point: Point) => Promise<Result>,
  ): Promise<Result> {
    try {
      return await read({ revision: this.revision, serializable: true });
    } catch (error) {
      if (!(error instanceof EtcdError) || error.status !== GrpcStatus.outOfRange) throw error;
      const response = await read(NEWEST);
      this.revision = response.revision;
      return response;
    }
  }
}
