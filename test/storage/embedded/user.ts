/**
 * A process that reads every key of each embedded shard, and then replaces them all.
 *
 *   node user.js <folder>...
 */
import { openEmbeddedStore } from '../../../src/storage/embedded/store.ts';
import { eachEntry } from '../../../src/storage/store.ts';

for (const folder of process.argv.slice(2)) {
  const store = openEmbeddedStore({ name: 's0', folder });
  await eachEntry(store, 'key/', {}, () => undefined);
  const put = { put: 'key/new', value: new Uint8Array(20_000) };
  await store.txn({ compares: [], changes: [{ delete: 'key/', upTo: 'key0' }, put] });
  await store.close();
}
