/**
 * etcd's administrative API on one member, through the library etcd3.
 *
 * The library's connection pool is not used. It does not send the login token with a snapshot request, it
 * logs in through the proxies of the environment, it retries calls that must not overlap, and it puts IP
 * addresses into the TLS server name, which newer versions of Node reject.
 */
import { isIP } from 'node:net';
import type { Readable } from 'node:stream';
import { checkServerIdentity } from 'node:tls';
import { type CallOptions, type ChannelCredentials, credentials, Metadata, status } from '@grpc/grpc-js';
import type { ServiceError } from '@grpc/grpc-js';
import { AlarmAction, AlarmType, ClusterClient, KVClient, MaintenanceClient } from 'etcd3';
import type { IAlarmMember, ICallable, IMember, ISnapshotResponse, IStatusResponse } from 'etcd3';
// The package doesn't export its connection to one member, so package.json names an exact version.
import { Host } from 'etcd3/lib/connection-pool.js';
import { LIMITS } from '../../../platform/limits.ts';
import type { EtcdMember } from '../member.ts';

/** Time limit for copying or defragmenting one etcd member: enough for 8 GiB on a slow disk. */
const MAINTENANCE_MS = 1_800_000;

/** The methods of a generated gRPC client. Those that return a stream ignore the callback. */
type Methods = Record<
  string,
  (
    request: unknown,
    metadata: Metadata,
    options: CallOptions,
    callback?: (error: ServiceError | null, response: never) => void,
  ) => Readable
>;

export const NEEDS_ROOT =
  'this needs an etcd user with the role root: use a copy of the shards file whose auth or tls names one';

/** etcd denied an administrative call to this user. */
export class RootNeeded extends Error {}

export class EtcdAdmin implements ICallable<Host> {
  readonly callOptionsFactory = undefined;
  private readonly member: EtcdMember;
  private readonly host: Host;
  private readonly maintenance = new MaintenanceClient(this);

  constructor(member: EtcdMember) {
    this.member = member;
    const { ip, host, port, url } = member.address;
    this.host = new Host(
      isIP(ip) === 6 ? `ipv6:[${ip}]:${port}` : `ipv4:${ip}:${port}`,
      credentialsOf(member),
      {
        'grpc.enable_http_proxy': 0,
        // Each instance gets a new connection, which a load balancer may give to another member.
        'grpc.use_local_subchannel_pool': 1,
        'grpc.default_authority': url.replace(/^https?:\/\//, ''),
        'grpc.ssl_target_name_override': isIP(host) === 0 ? host : 'etcd',
      },
    );
  }

  async members(): Promise<IMember[]> {
    return (await new ClusterClient(this).memberList({}, within(LIMITS.adminCallMs))).members;
  }

  /** Uses the same connection as `alarms` and `snapshot`. */
  status(): Promise<IStatusResponse> {
    return this.maintenance.status(within(LIMITS.adminCallMs));
  }

  async alarms(): Promise<IAlarmMember[]> {
    const { alarms } = await this.maintenance.alarm({ action: AlarmAction.Get }, within(LIMITS.adminCallMs));
    return alarms;
  }

  async disarmNoSpace(memberID: string): Promise<void> {
    const request = { memberID, alarm: AlarmType.Nospace, action: AlarmAction.Deactivate };
    await this.maintenance.alarm(request, within(LIMITS.adminCallMs));
  }

  /** Resolves when this member has deleted the history, also if another call began the compaction. */
  async compact(revision: number): Promise<void> {
    try {
      await new KVClient(this).compact({ revision, physical: true }, within(MAINTENANCE_MS));
    } catch (error) {
      if (!(error as Error).message.includes('has been compacted')) throw error;
    }
  }

  /** The first revision has no history, so the member only responds once its queue is empty (../compactions.ts). */
  waitForCompactions(): Promise<void> {
    return this.compact(1);
  }

  async defragment(): Promise<void> {
    await this.maintenance.defragment(within(MAINTENANCE_MS));
  }

  /** Yields the member's database, followed by its SHA-256. */
  async *snapshot(): AsyncGenerator<Buffer> {
    const methods = this.host.getServiceClient('Maintenance') as unknown as Methods;
    const stream = methods['snapshot']({}, await this.metadata(), within(MAINTENANCE_MS));
    const silent = (): void => void stream.destroy(new Error('the member has stopped sending its snapshot'));
    const timer = setTimeout(silent, LIMITS.memberCatchUpMs);
    try {
      for await (const { blob } of stream as AsyncIterable<ISnapshotResponse>) {
        yield blob;
        timer.refresh();
      }
    } catch (error) {
      throw this.explained(error as ServiceError);
    } finally {
      clearTimeout(timer);
    }
  }

  async exec<T>(
    service: Parameters<Host['getServiceClient']>[0],
    method: string,
    request: unknown,
    options: CallOptions = {},
  ): Promise<T> {
    const methods = this.host.getServiceClient(service) as unknown as Methods;
    const metadata = await this.metadata();
    return new Promise((resolve, reject) => {
      methods[method](request, metadata, options, (error, response) =>
        error === null ? resolve(response) : reject(this.explained(error)),
      );
    });
  }

  /** Only the library's streaming calls use this method and the next. */
  withConnection(): never {
    throw new Error('streaming calls of etcd3 are not supported');
  }

  markFailed(): void {}

  private async metadata(): Promise<Metadata> {
    const metadata = new Metadata();
    const token = await this.member.token();
    if (token !== '') metadata.set('token', token);
    return metadata;
  }

  private explained(error: ServiceError): Error {
    const detail = error.details ?? error.message;
    const isDenied = error.code === status.PERMISSION_DENIED || detail.includes('permission denied');
    const message = `${this.member.address.label}: ${detail}`;
    return isDenied ? new RootNeeded(`${message}; ${NEEDS_ROOT}`) : new Error(message, { cause: error });
  }
}

function within(ms: number): CallOptions {
  return { deadline: Date.now() + ms };
}

function credentialsOf({ access, address }: EtcdMember): ChannelCredentials {
  if (!access.tls) return credentials.createInsecure();
  const { ca, key, cert } = access.certificates();
  return credentials.createSsl(ca, key, cert, {
    checkServerIdentity: (_, certificate) => checkServerIdentity(address.host, certificate),
  });
}
