/** The WebSocket subprotocols of /v1/ws (docs/reference/protocol.md). */

/** What a process tells clients and balancers about its shards: `embedded` if it has no others. */
export type ClusterStorage = 'etcd' | 'embedded';

export interface Subprotocol {
  readonly isBinary: boolean;
  /** Whether a release may say that its acquire was sent once (KindFlag.sentOnce), or be marked as early. */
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

/**
 * The newest version. It has the ops of v1.3, and tells a client that the server knows the owner in an adopt and the
 * mark of a standby. Over HTTP, the header Holdfast-Protocol tells it.
 */
export const NEWEST_VERSION = '1.4';

const VERSIONS = ['v1', 'v1.1', 'v1.2', 'v1.3', `v${NEWEST_VERSION}`];

export const ROUTED_SUBPROTOCOL = `holdfast.v${NEWEST_VERSION}.routed.bin`;

/** Each one adds the event `routes` to the ordinary one. Only callers that may route directly can select them. */
export const ROUTED_BASES: ReadonlyMap<string, string> = new Map(
  VERSIONS.slice(3).map((version) => [`holdfast.${version}.routed.bin`, `holdfast.${version}.bin`]),
);

export const SUBPROTOCOLS: ReadonlyMap<string, Subprotocol> = new Map(
  VERSIONS.flatMap((version, minor): [string, Subprotocol][] => {
    const features = { hasSentOnce: minor >= 1, namesCluster: minor >= 2, canMove: minor >= 3 };
    return [
      [`holdfast.${version}.json`, { isBinary: false, ...features }],
      [`holdfast.${version}.bin`, { isBinary: true, ...features }],
    ];
  }),
);
