/** Gives the gateways the kinds of fault that a profile has for owners. */
import type { Cluster } from '../cluster.ts';
import type { Profile } from '../profiles.ts';
import type { Random } from '../../../harness/random.ts';

const KINDS = ['kill', 'stop', 'pauseProcess', 'cutPeers', 'breakPeers', 'partition'] as const;

/** Faults that last beyond `until` are left to `Cluster.heal`. */
export function disturbGateways(cluster: Cluster, random: Random, profile: Profile, until: number): void {
  const { scheduler, network, options, gateways } = cluster;
  const kinds = KINDS.filter((kind) => profile.faults[kind] !== undefined);
  if (gateways.length === 0 || kinds.length === 0) return;
  const later = (msMax: number, what: string, run: () => void): void => {
    const ms = random.between(10, msMax);
    if (scheduler.now + ms < until) scheduler.after(ms, what, run);
  };
  const strike = (): void => {
    later(6 * profile.everyMs, 'a fault of a gateway', strike);
    const gateway = random.pick(gateways);
    if (gateway?.state !== 'serving' || gateway.process.paused) return;
    const { id, machine, process } = gateway;
    const owner = random.below(options.machines);
    const restart = (): void => later(3_000, `restart of ${id}`, () => cluster.start(machine));
    const kind = random.pick(kinds);
    scheduler.note(`FAULT ${kind} of gateway ${id}`);
    switch (kind) {
      case 'kill':
        cluster.kill(machine);
        return restart();
      case 'stop':
        return cluster.stop(machine, restart);
      case 'pauseProcess':
        gateway.pause(process);
        return later(9_000, `resume ${id}`, () => gateway.resume(process));
      case 'partition': {
        // Long enough for its record in that store to expire.
        const store = random.pick(cluster.stores);
        const lost = gateway.connections.filter((connection) => connection.store === store);
        for (const connection of lost) connection.partitioned = true;
        return later(12_000, `${id} reaches ${store.name}`, () =>
          lost.forEach((connection) => connection.heal()),
        );
      }
      case 'breakPeers':
        return network.breakOff(machine, owner);
      case 'cutPeers': {
        const [from, to] = random.shuffled([machine, owner]);
        network.cut(from, to);
        return later(5_000, `healed: ${from}>${to}`, () => network.reconnect(from, to));
      }
    }
  };
  later(3 * profile.everyMs, 'a fault of a gateway', strike);
}
