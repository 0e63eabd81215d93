/**
 * Combines the API keys of this process's file with those that the cluster stores. A revocation ends either kind. If
 * both have an id, the file's entry counts, so that the owner of the machine can always get in.
 */
import { type KeyRecord, NO_KEYS } from '../../platform/config/access/key-record.ts';
import { entryOf, type KeyEntry } from '../../platform/config/access/keys.ts';
import type { Key } from '../../protocol/responses.ts';

export class KeySources {
  file: readonly KeyEntry[] = [];
  stored: KeyRecord = NO_KEYS;

  /** The keys that are not revoked, with distinct ids. */
  get valid(): KeyEntry[] {
    const revoked = new Set(this.stored.revoked);
    const byId = new Map([...this.stored.keys.map(entryOf), ...this.file].map((entry) => [entry.id, entry]));
    return [...byId.values()].filter(({ id }) => !revoked.has(id));
  }

  /** The ids of the file's entries that should be deleted. */
  get revokedInFile(): string[] {
    const revoked = new Set(this.stored.revoked);
    return this.file.map(({ id }) => id).filter((id) => revoked.has(id));
  }

  inFile(id: string): KeyEntry | undefined {
    return this.file.find((entry) => entry.id === id);
  }

  /** Has no hashes. Of the stored keys that were revoked, only the latest are known. @param now ms since 1970 */
  list(now: number): Key[] {
    const { keys, revoked, revocations } = this.stored;
    const [revokedIds, fileIds] = [new Set(revoked), new Set(this.file.map(({ id }) => id))];
    const details = new Map(revocations.map(({ id, at, by }) => [id, { revokedAt: at, revokedBy: by }]));
    const describe = (key: KeyEntry, source: Key['source']): Key => {
      const { hash: _, expiresAt, ...entry } = key;
      return {
        ...entry,
        source,
        expired: expiresAt <= now,
        revoked: revokedIds.has(key.id),
        ...details.get(key.id),
      };
    };
    const ended = revocations.flatMap(({ id, principal, namespace }): Key[] =>
      principal === undefined || namespace === undefined
        ? []
        : [
            {
              id,
              principal,
              namespace,
              rights: [],
              source: 'cluster',
              expired: false,
              revoked: true,
              ...details.get(id),
            },
          ],
    );
    const stored = keys.map((key) => ({ ...describe(entryOf(key), 'cluster'), createdBy: key.createdBy }));
    return [
      ...this.file.map((entry) => describe(entry, 'file')),
      ...[...stored, ...ended].filter(({ id }) => !fileIds.has(id)),
    ];
  }
}
