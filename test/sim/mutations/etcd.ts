/** Faults in the client of etcd. Most report that a write has had no effect although it may have had one. */
import type { Mutation } from './mutation.ts';

const CHANNEL_TESTS = 'test/storage/etcd/channel';

export const ETCD_MUTATIONS: readonly Mutation[] = [
  {
    name: "the commit that crosses etcd's quota is taken for rejected, although etcd has applied it",
    file: 'src/storage/etcd/store.ts',
    find: 'if (term.modRevision !== commit.expectedRevision) {',
    replace: 'if (false) {',
    tests: 'test/storage/etcd/store',
    title: 'has succeeded if the term key has its value',
  },
  {
    name: 'a commit without space is taken for applied if a later commit has changed the term key',
    file: 'src/storage/etcd/store.ts',
    find: 'if (Buffer.compare(term.value, commit.termValue) !== 0) throw error;',
    replace: '',
    tests: 'test/storage/etcd/store',
    title: 'has the outcome',
  },
  {
    name: 'every reset of a stream is taken to mean that etcd has not processed the request',
    file: 'src/storage/etcd/http2/connection.ts',
    find: 'readUint32(bytes, at) === ErrorCode.refusedStream',
    replace: 'true',
    tests: CHANNEL_TESTS,
    title: 'has no effect after REFUSED_STREAM',
  },
  {
    name: 'a member of another etcd cluster is used',
    file: 'src/storage/etcd/channel/channel.ts',
    find: 'this.cluster ??= member.cluster;',
    replace: 'this.cluster = member.cluster;',
    tests: CHANNEL_TESTS,
    title: 'of another cluster than before is not used',
  },
];
