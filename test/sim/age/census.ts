/** Measures everything that could grow: the keys of the stores, and the collections that a process can reach. */
import { ClientConnection } from '../actors/client-connection.ts';
import { ForwardAudit } from '../checks/forward-audit.ts';
import { Callers } from '../features/callers.ts';
import type { SimProcess } from '../process.ts';
import { ModelBroker } from '../world/model-broker.ts';
import { ModelConnection } from '../world/model-connection.ts';
import { ModelStore } from '../world/model-store.ts';
import { PeerNetwork } from '../world/peer-network.ts';
import { Domain, Scheduler } from '../world/scheduler.ts';

/** Sizes by name, such as "keys journal" or "OwnerMap.byId". */
export type Census = Map<string, number>;

/** The simulation's own objects, which remember everything for its checks. */
const SKIPPED = [
  Callers,
  ClientConnection,
  Domain,
  ForwardAudit,
  ModelBroker,
  ModelConnection,
  ModelStore,
  PeerNetwork,
  Scheduler,
];

export function takeCensus(stores: readonly ModelStore[], process: SimProcess): Census {
  const census: Census = new Map();
  for (const store of stores) {
    add(census, 'leases', store.leases.length);
    for (let from = '', more = true; more;) {
      const page = store.range(from, '~', Infinity, true);
      for (const { key } of page.entries) add(census, `keys ${key.split('/')[1]}`, 1);
      [from, more] = [`${page.entries.at(-1)?.key}\0`, page.more];
    }
  }
  addCollections(census, process);
  return census;
}

/** Follows fields, so it finds new collections without being told. It can't see the variables of closures. */
function addCollections(census: Census, root: SimProcess): void {
  const found = new Map<object, string>([[root, '']]);
  const reach = (value: unknown, name: string): void => {
    if (typeof value !== 'object' || value === null || found.has(value)) return;
    if (![...SKIPPED, root.constructor].some((type) => value instanceof type)) found.set(value, name);
  };
  for (const [value, name] of found) {
    if (ArrayBuffer.isView(value)) reach(value.buffer, name);
    else if (value instanceof ArrayBuffer) add(census, 'bytes in buffers', value.byteLength);
    else if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
      add(census, name, Array.isArray(value) ? value.length : value.size);
      for (const item of value.values()) reach(item, name);
    } else {
      const isPlain = (value.constructor ?? Object) === Object;
      for (const [field, item] of Object.entries(value))
        reach(item, `${isPlain ? name : value.constructor.name}.${field}`);
    }
  }
  add(census, 'objects', found.size);
}

function add(census: Census, name: string, size: number): void {
  census.set(name, (census.get(name) ?? 0) + size);
}
