/**
 * TLS connections to Redis.
 *
 * Clusters and sentinels usually name their servers by IP address, while certificates often have
 * host names only. So a certificate is accepted if it is valid for the address of its server, or for
 * any host name in the URL: the operator trusts a server with such a certificate to say where the
 * data is.
 *
 * Every socket gets a permanent error listener. ioredis hides the errors of its discovery connections, and
 * listens only for the first error of a socket. A TLS socket that is closed during its handshake can emit a
 * second error, which would crash the process.
 */
import { isIP, type Socket } from 'node:net';
import { checkServerIdentity, connect, type ConnectionOptions } from 'node:tls';
import type * as Library from 'ioredis';
import type { RedisAddress } from '../../platform/config/urls/redis-url.ts';

type TlsSettings = Pick<
  Library.RedisOptions,
  'tls' | 'Connector' | 'sentinelTLS' | 'enableTLSForSentinelMode'
>;

/**
 * A private method of ioredis. No public option reaches the sockets to sentinels, so package.json pins the
 * exact version. Run `npx vitest run .redis.` when you change it.
 */
interface SentinelOpener {
  connectToSentinel(sentinel: object, options?: object): unknown;
}

/**
 * Returns the ioredis options for TLS.
 *
 * @param onError called with the first error of each socket
 */
export function tlsSettings(
  library: typeof Library,
  address: RedisAddress,
  onError: (error: Error) => void,
): TlsSettings {
  const watched = <Stream extends Socket>(socket: Stream): Stream =>
    socket.once('error', onError).on('error', () => {});

  class ServerConnector extends library.AbstractConnector {
    private readonly options: { readonly host: string; readonly port: number };

    constructor(options: unknown) {
      const { host, port, disconnectTimeout } = options as Required<Library.RedisOptions>;
      super(disconnectTimeout!);
      this.options = { host: host!, port: port! };
    }

    async connect(): Promise<Socket> {
      const { host, port } = this.options;
      this.stream = watched(connect({ host, port, ...tlsOptions(address, host) }));
      return this.stream;
    }
  }

  class MasterConnector extends library.SentinelConnector {
    constructor(options: unknown) {
      super(options as Library.SentinelConnectionOptions);
      const opener = this as unknown as SentinelOpener;
      const open = opener.connectToSentinel.bind(this);
      opener.connectToSentinel = (sentinel, more) => open(sentinel, { ...more, Connector: ServerConnector });
    }

    override async connect(...parts: Parameters<Library.SentinelConnector['connect']>): Promise<Socket> {
      return watched(await super.connect(...parts));
    }
  }

  // With a connector of ours, these empty options only tell ioredis to wait for the handshake.
  if (address.kind !== 'sentinel') return { tls: {}, Connector: ServerConnector };
  return {
    tls: tlsOptions(address),
    sentinelTLS: {},
    enableTLSForSentinelMode: true,
    Connector: MasterConnector,
  };
}

/** @param host the server to connect to; undefined for the master, which ioredis finds later */
function tlsOptions({ hosts }: RedisAddress, host?: string): ConnectionOptions {
  const names = hosts.map((server) => server.host).filter((name) => isIP(name) === 0);
  const servername = host === undefined ? undefined : isIP(host) === 0 ? host : names.at(0);
  return {
    // Proxies choose the server and its certificate by this name.
    ...(servername !== undefined && { servername }),
    checkServerIdentity: (reached, certificate) => {
      const mismatch = checkServerIdentity(host ?? reached, certificate);
      return names.some((name) => checkServerIdentity(name, certificate) === undefined)
        ? undefined
        : mismatch;
    },
  };
}
