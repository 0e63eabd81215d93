/** The processes of an etcd cluster. */
import type { EtcdCluster } from '../../src/cli/dev/servers/etcd.ts';

/** The pids of the members, labelled "etcd", "etcd-2" and "etcd-3". */
export function memberPids({ members }: EtcdCluster): [label: string, pid: number][] {
  return members.map(({ pid }, i) => {
    if (pid === undefined) throw new Error('an etcd member has exited');
    return [i === 0 ? 'etcd' : `etcd-${i + 1}`, pid];
  });
}
