/** Puts together what a process needs for the cluster's API keys: its own copy, the changes, and its keys file. */
import type { KeyRecord } from '../../../platform/config/access/key-record.ts';
import type { KeyEntry } from '../../../platform/config/access/keys.ts';
import { type FollowerSettings, KeyFollower } from './follower.ts';
import { KeyOperator, type KeyOperatorSettings } from './operator.ts';

export interface ClusterKeysSettings
  extends Omit<FollowerSettings, 'isInFile'>, Pick<KeyOperatorSettings, 'address' | 'randomHex'> {
  readonly file: {
    inFile(id: string): KeyEntry | undefined;
    readonly revokedInFile: readonly string[];
  };
  /** The digest of the file. */
  digest(): string | undefined;
}

export class ClusterKeys {
  /** Start it before the process serves, which must know the revocations by then. */
  readonly follower: KeyFollower;
  readonly operations: KeyOperator;
  private readonly settings: ClusterKeysSettings;

  constructor(settings: ClusterKeysSettings) {
    const { file, address, randomHex } = settings;
    this.settings = settings;
    this.follower = new KeyFollower({ ...settings, isInFile: (id) => file.inFile(id) !== undefined });
    this.operations = new KeyOperator({
      follower: this.follower,
      address,
      randomHex,
      fileKey: (id) => file.inFile(id),
    });
  }

  subscribe(onChange: (record: KeyRecord) => void): void {
    this.follower.subscribe(onChange);
  }

  digest(): string | undefined {
    return this.settings.digest();
  }

  revokedInFile(): readonly string[] {
    return this.settings.file.revokedInFile;
  }
}
