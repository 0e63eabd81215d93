/** The WebSocket subprotocols of /v1/ws (docs/reference/protocol.md). */

/** What a process tells clients and balancers about its shards: `embedded` if it has no others. */
export type ClusterStorage = 'etcd' | 'embedded';

export interface Subprotocol {
  readonly isBinary: boolean;
  /** Whether a release may say that its acquire was sent once (OpFlag.sentOnce). */
  readonly hasSentOnce: boolean;
  /**
   * Whether the response to a ping names the cluster. Such a ping is exempt from the rate limit, because a
   * client must learn the cluster before it can renew its locks.
   */
  readonly namesCluster: boolean;
}

/** For a client that offers none. */
export const DEFAULT_SUBPROTOCOL = 'holdfast.v1.json';

export const SUBPROTOCOLS: ReadonlyMap<string, Subprotocol> = new Map([
  [DEFAULT_SUBPROTOCOL, { isBinary: false, hasSentOnce: false, namesCluster: false }],
  ['holdfast.v1.bin', { isBinary: true, hasSentOnce: false, namesCluster: false }],
  ['holdfast.v1.1.json', { isBinary: false, hasSentOnce: true, namesCluster: false }],
  ['holdfast.v1.1.bin', { isBinary: true, hasSentOnce: true, namesCluster: false }],
  ['holdfast.v1.2.json', { isBinary: false, hasSentOnce: true, namesCluster: true }],
  ['holdfast.v1.2.bin', { isBinary: true, hasSentOnce: true, namesCluster: true }],
]);
