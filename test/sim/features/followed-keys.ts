/** The API keys of a simulated process, with a keys file that has one key. */
import { KeySources } from '../../../src/api/identity/key-sources.ts';
import { ClusterKeys, type ClusterKeysSettings } from '../../../src/cluster/admin/keys/cluster-keys.ts';
import type { StoredKey } from '../../../src/platform/config/access/key-record.ts';
import { entryOf } from '../../../src/platform/config/access/keys.ts';

/** The only key in the keys file of each process. */
export const FILE_KEY = 'filed';
export const AUTHOR = { principal: 'admin' };

export function keyWith(id: string): StoredKey {
  const hash = `sha256:${'0'.repeat(64)}`;
  return { id, hash, principal: 'shop', namespace: 'default', rights: ['lock'], createdBy: AUTHOR };
}

export class FollowedKeys extends ClusterKeys {
  /** Before that, a real process serves no request. */
  hasStarted = false;
  private readonly sources: KeySources;

  constructor(settings: Omit<ClusterKeysSettings, 'file' | 'digest'>) {
    const sources = new KeySources();
    sources.file = [entryOf(keyWith(FILE_KEY))];
    super({ ...settings, file: sources, digest: () => FILE_KEY });
    this.sources = sources;
    this.subscribe((record) => (sources.stored = record));
  }

  async start(): Promise<void> {
    await this.follower.start();
    this.hasStarted = true;
  }

  accepts(id: string): boolean {
    return this.sources.valid.some((key) => key.id === id);
  }
}
