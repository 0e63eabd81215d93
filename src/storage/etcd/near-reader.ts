/**
 * Reads the state at one revision from the member in use alone. Other reads wait until a quorum
 * has confirmed the leader, which may take a round trip between regions for each page.
 *
 *   at the revision ──the member hasn't got so far, or has forgotten it──► the newest state,
 *     ▲                                                                     as other reads
 *     └────────────────── from now on at the revision of that ──────────────────┘
 */
import type { KeyValue, Page, RangeOptions, Reader } from '../store.ts';
import type { Channel } from './grpc/channel.ts';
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
      return this.channel.ask('repeatable', Method.range, request, decodePage);
    });
  }

  async getMany(keys: readonly string[]): Promise<readonly KeyValue[]> {
    if (keys.length === 0) return [];
    const { found } = await this.read((point) => {
      const request = encodeReads(keys.map((key) => ({ key, limit: 1, ...point })));
      return this.channel.ask('repeatable', Method.txn, request, decodeTxn);
    });
    return found;
  }

  private async read<Answer extends { readonly revision: number }>(
    read: (point: Point) => Promise<Answer>,
  ): Promise<Answer> {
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
