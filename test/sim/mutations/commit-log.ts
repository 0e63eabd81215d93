/** Faults in the commit log of embedded shards (mutations.ts). */
import type { Mutation } from './mutation.ts';

const LOG = 'src/storage/embedded/log/commit-log.ts';
const FORMAT = 'src/storage/embedded/log/format.ts';
const POWER_CUTS = 'test/storage/embedded/log/power-cuts';
const FORMAT_TESTS = 'test/storage/embedded/log/format';
const STORE_TESTS = 'test/storage/embedded/log/store';

export const COMMIT_LOG_MUTATIONS: readonly Mutation[] = [
  {
    name: 'commit log: a commit is acknowledged before its frame is flushed',
    file: LOG,
    find: 'await this.file.write(at, frame, isFirst);',
    replace: 'this.file.write(at, frame, isFirst).catch(() => undefined);',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: a frame lacks the unflushed commits of other threads',
    file: LOG,
    find: 'const start = fields[Field.durableEnd];',
    replace: 'const start = fields[Field.end];',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: readers see commits that are not flushed',
    file: LOG,
    find: ' && revision <= durable',
    replace: '',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: a reader takes its snapshot before it reads the log',
    file: LOG,
    find: '    const durable = this.locked(() => {',
    replace: '    this.database.refresh();\n    const durable = this.locked(() => {',
    also: { find: '    this.database.refresh();\n    const stored', replace: '    const stored' },
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: commits are logged during a transaction',
    file: LOG,
    find: "if (fields[Field.openSalt] !== mark.salt) return 'sealed';",
    replace: '',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: the log goes on after a failed write',
    file: LOG,
    find: '        fields[Field.openSalt] = 0;\n',
    replace: '',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: a write in flight is acknowledged after another has failed',
    file: LOG,
    find: '        fields[Field.failedWrites]++;\n',
    replace: '',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: the log is reused under a slow write',
    file: LOG,
    find: 'if (fields[Field.writesInFlight] === 0) ',
    replace: '',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: a logged commit does not check its term',
    file: LOG,
    find: ' || term !== expectedRevision',
    replace: '',
    tests: POWER_CUTS,
  },
  {
    name: "commit log: an append overlooks another thread's edits",
    file: LOG,
    find: ' && lastAppend.end === this.shared.fields[Field.end]',
    replace: '',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: a transaction copies the first put of a key instead of the last',
    file: LOG,
    find: 'keys.map((key, index) => [key, index])',
    replace: 'keys.map((key) => [key, keys.indexOf(key)])',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: recovery replays a torn frame',
    file: FORMAT,
    find: 'if (frame.readUInt32LE(FrameAt.checksum) !== crc32(bytes)) continue;',
    replace: '',
    tests: POWER_CUTS,
  },
  {
    name: 'commit log: recovery replays stale frames',
    file: FORMAT,
    find: 'if (frame.readUIntLE(FrameAt.salt, NUMBER_BYTES) !== mark.salt) continue;',
    replace: '',
    tests: FORMAT_TESTS,
  },
  {
    name: 'commit log: recovery skips a damaged frame',
    file: FORMAT,
    find: 'NUMBER_BYTES) > last + 1)',
    replace: 'NUMBER_BYTES) > Infinity)',
    tests: FORMAT_TESTS,
  },
  {
    name: 'commit log: listings show keys that a logged commit has deleted',
    file: 'src/storage/embedded/snapshot.ts',
    find: ' && !isDeleted',
    replace: '',
    tests: STORE_TESTS,
  },
  {
    name: 'commit log: the status leaves out logged commits',
    file: 'src/storage/embedded/store.ts',
    find: 'await this.environment.drainLog();',
    replace: '',
    tests: STORE_TESTS,
  },
  {
    name: 'commit log: a backup leaves out the commit log',
    file: 'src/storage/embedded/copy.ts',
    find: 'writeFileSync(path, log, ',
    replace: 'writeFileSync(path, log.fill(0, 4_096), ',
    tests: STORE_TESTS,
  },
  {
    name: 'commit log: a commit is acknowledged although its file is lost',
    file: LOG,
    find: '      this.file.checkWritten(at, salt);\n',
    replace: '',
    tests: STORE_TESTS,
  },
  {
    name: 'commit log: a commit is acknowledged after an older copy has overwritten its file',
    file: LOG,
    find: '      this.checkLastFrame();\n    } catch',
    replace: '    } catch',
    tests: STORE_TESTS,
  },
  {
    name: 'commit log: a clean stop leaves commits in the log',
    file: 'src/storage/embedded/environment.ts',
    find: 'this.users === 1 && this.hasWritten',
    replace: 'false',
    tests: STORE_TESTS,
  },
];
