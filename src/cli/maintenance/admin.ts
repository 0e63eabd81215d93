/** The commands that run the server's code. As two entry points, they would split its bundle into more files. */
export { init } from './init.ts';
export { StillRunning } from './restore/etcd-shards.ts';
export { Evidence, EVIDENCE_FILE } from './restore/evidence.ts';
export { acceptRestore, prepareRestore, reportRestore, restore } from './restore/restore.ts';
