/** The WebSocket subprotocols of /v1/ws (docs/reference/protocol.md). */

/** What a process tells clients and balancers about its shards: `embedded` if it has no others. */
export type ClusterStorage = 'etcd' | 'embedded';

export interface Subprotocol {
  readonly isBinary: boolean;
  /** Whether a release may say that its acquire was sent once (KindFlag.sentOnce). */
  readonly hasSentOnce: boolean;
  /**
   * Whether the response to a ping names the cluster. Such a ping is exempt from the rate limit, because a
   * client must learn the cluster before it can renew its locks.
   */
  readonly namesCluster: boolean;
  /** Whether the client takes the event `move`, and the response to a ping has the process's load and region. */
  readonly canMove: boolean;
}

/** For a client that offers none. */
export const DEFAULT_SUBPROTOCOL = 'holdfast.v1.json';

/** `ROUTED_BASE` with the event `routes`. Only callers that may route directly can select it. */
export const ROUTED_SUBPROTOCOL = 'holdfast.v1.3.routed.bin';
export const ROUTED_BASE = 'holdfast.v1.3.bin';

const VERSIONS = ['v1', 'v1.1', 'v1.2', 'v1.3'];

export const SUBPROTOCOLS: ReadonlyMap<string, Subprotocol> = new Map(
  VERSIONS.flatMap((version, minor): [string, Subprotocol][] => {
    const features = { hasSentOnce: minor >= 1, namesCluster: minor >= 2, canMove: minor >= 3 };
    return [
      [`holdfast.${version}.json`, { isBinary: false, ...features }],
      [`holdfast.${version}.bin`, { isBinary: true, ...features }],
    ];
  }),
);
