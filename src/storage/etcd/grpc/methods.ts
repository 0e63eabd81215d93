/** The methods of etcd's gRPC services that Holdfast calls, as the path of the request. */
export const Method = {
  range: '/etcdserverpb.KV/Range',
  txn: '/etcdserverpb.KV/Txn',
  compact: '/etcdserverpb.KV/Compact',
  watch: '/etcdserverpb.Watch/Watch',
  leaseGrant: '/etcdserverpb.Lease/LeaseGrant',
  leaseRevoke: '/etcdserverpb.Lease/LeaseRevoke',
  leaseKeepAlive: '/etcdserverpb.Lease/LeaseKeepAlive',
  status: '/etcdserverpb.Maintenance/Status',
  moveLeader: '/etcdserverpb.Maintenance/MoveLeader',
  memberList: '/etcdserverpb.Cluster/MemberList',
  authenticate: '/etcdserverpb.Auth/Authenticate',
} as const;

/**
 * Whether the request is a stream. The client must keep its side open while it waits for a response:
 * `etcd grpc-proxy` cancels the call as soon as that side is closed.
 */
export function isStreaming(path: string): boolean {
  return path === Method.watch || path === Method.leaseKeepAlive;
}
