/** What `holdfast shards backup`, `holdfast shards defrag` and `holdfast doctor` need from an engine. */
import type { ShardSettings } from '../platform/config/shards.ts';
import type { Finding } from '../platform/finding.ts';
import type { ShardStore } from './store.ts';

export interface Maintenance {
  openCopier(dataFolder: string, backupFolder: string): Copier;
  /**
   * Returns unused space to the file system, or says why there is no need to.
   * @param result is filled in step by step, so that it also describes a run that fails
   */
  defragment(shard: ShardSettings, result: DefragResult, say: (line: string) => void): Promise<void>;
  /** Reads all credentials that the settings name, and returns the certificates. @throws ConfigError */
  readCredentials?(shard: ShardSettings): Certificates;
  /** For an engine that is not shared: checks a shard's folder, and describes its state. Throws if it is unusable. */
  checkFolder?(folder: string): Promise<string>;
  /**
   * For an engine that is not shared: opens a shard that no process serves, and leaves its folder unchanged.
   * @param scratch an empty folder, which the caller deletes after closing the store
   */
  openToRead?(name: string, folder: string, scratch: string): ShardStore;
  /** For a shared engine: the keys in a backup's file, with their mod revisions. Throws if it is damaged. */
  readCopyKeys?(path: string): ReadonlyMap<string, number>;
  /** For a shared engine: loads the code that checks a shard's servers. */
  loadServerCheck?(): Promise<ServerCheck>;
}

/** Copies the shards of one engine into the folder of one backup. */
export interface Copier {
  /** The file of a shard's copy, relative to the backup's folder and with `/` as separator. */
  fileOf(shard: ShardSettings): string;
  /**
   * The copy has all commits that were made before the call. Returns false if there is nothing to copy.
   * @param revision a revision that the shard is known to have reached, or 0
   */
  copy(shard: ShardSettings, revision: number, warn: (warning: string) => void): Promise<boolean>;
  /** Opens a finished copy as a store while `work` runs. Undefined if only a server can open the copies. */
  withCopy?<Result>(shard: ShardSettings, work: (store: ShardStore) => Promise<Result>): Promise<Result>;
  close?(): void;
}

export interface DefragResult {
  /** In the order in which they were defragmented. */
  readonly members: { address: string; leader: boolean; bytesBefore: number; bytesAfter: number }[];
  alarmCleared: boolean;
  readonly warnings: string[];
}

/** In PEM. */
export interface Certificates {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
}

/** Changes nothing in the shard. */
export type ServerCheck = (shard: ShardSettings, context: CheckContext) => Promise<Finding[]>;

/** The parts of a check that depend on the settings or on the key schema, which engines don't know. */
export interface CheckContext {
  readonly workers: number;
  /** An unused key among Holdfast's own, for testing permissions. */
  readonly probeKey: string;
  /** Call this if the shard serves reads, and report its failure as a finding. */
  readonly readData: () => Promise<void>;
}
