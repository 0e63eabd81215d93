/** What happens to the soak test's deployment. Each round has every event once, in an order that the seed chooses. */
import { failureTimes } from '../../../src/platform/failure-times.ts';
import { until } from '../../../harness/patience.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import type { ManagedProcess } from '../../../harness/servers/processes.ts';
import type { Random } from '../../../harness/random.ts';
import type { Deployment } from './deployment.ts';
import { type FloodSize, runFlood } from './floods.ts';
import type { History } from './history.ts';
import { newKeys } from './secrets.ts';

interface Event {
  readonly name: string;
  /** Whether clients may notice it. Planned work and outages of Redis, Kafka and the sink must not affect locks. */
  readonly isFailure: boolean;
  run(deployment: Deployment, random: Random): Promise<void>;
}

/** Shorter runs have one small flood per round. */
const FULL_FLOODS_FROM_MS = 300_000;
const CALM_MS = 2_000;
const AWAY_MS_MAX = 2 * failureTimes().leaseMs;

const EVENTS: readonly Event[] = [
  { name: 'a rolling restart', isFailure: false, run: rollingRestart },
  { name: 'new secrets', isFailure: false, run: rotateSecrets },
  {
    name: 'new weights',
    isFailure: false,
    run: (deployment, random) => deployment.rebalance(random.pick(WEIGHTS), random.pick(deployment.urls)),
  },
  { name: 'an outage of Redis, Kafka and the sink', isFailure: false, run: interruptOptionalParts },
  ...faultsOf('an owner', ({ owners }, random) => random.pick(owners.places)),
  ...faultsOf('the gateway', ({ gateway }) => gateway),
  {
    name: 'kill -9 of an etcd',
    isFailure: true,
    async run(deployment, random) {
      const [member] = random.pick(deployment.cluster.shards).members;
      await member.kill();
      await pause(random.below(AWAY_MS_MAX));
      await member.start();
      await deployment.settled();
    },
  },
];

const DURING_FLOODS: Record<string, Event['run']> = {
  'a flood': async () => {},
  'a flood and a pause of etcd': ({ cluster }) => pauseShards(cluster.shards, 2_500),
  async 'a flood and a slow shard'({ cluster }) {
    for (let i = 0; i < 25; i++, await pause(50)) await pauseShards(cluster.shards.slice(0, 1), 150);
  },
  'a flood, a stop and a join': (deployment, random) =>
    restart(deployment, random.pick(deployment.owners.places)),
};

/** None is the first plan, so that the first change moves slots. */
const WEIGHTS = [
  [1, 2],
  [2, 1],
  [1, 3],
  [3, 1],
];

/** Runs events until `ms` have passed, and at least one round. */
export async function runEvents(
  deployment: Deployment,
  history: History,
  random: Random,
  ms: number,
): Promise<void> {
  const endsAt = performance.now() + ms;
  const events = [
    ...EVENTS,
    ...(ms < FULL_FLOODS_FROM_MS ? floods('small', history).slice(0, 1) : floods('full', history)),
  ];
  let round: Event[] = [];
  for (let done = 0; done < events.length || performance.now() < endsAt; done++) {
    if (round.length === 0) round = [...events];
    const [{ name, isFailure, run }] = round.splice(random.below(round.length), 1);
    await pause(CALM_MS);
    const event = { name, isFailure, from: performance.now(), to: Infinity };
    history.events.push(event);
    console.log(`${new Date().toISOString()} ${name}`);
    await run(deployment, random.fork(`event ${done}`));
    event.to = performance.now();
  }
}

function floods(size: FloodSize, { floodProblems }: History): Event[] {
  return Object.entries(DURING_FLOODS).map(([name, meanwhile]) => ({
    name,
    isFailure: false,
    async run(deployment, random) {
      floodProblems.push(...(await runFlood(deployment, random, size, () => meanwhile(deployment, random))));
      await deployment.settled();
    },
  }));
}

async function pauseShards(shards: Deployment['cluster']['shards'], ms: number): Promise<void> {
  const members = shards.flatMap((shard) => shard.members);
  for (const member of members) member.pause();
  await pause(ms);
  for (const member of members) member.resume();
}

function faultsOf(victim: string, pick: (deployment: Deployment, random: Random) => ManagedProcess): Event[] {
  return [
    {
      name: `kill -9 of ${victim}`,
      isFailure: true,
      async run(deployment, random) {
        const process = pick(deployment, random);
        await process.kill();
        await pause(random.below(AWAY_MS_MAX));
        await deployment.startAgain(process);
      },
    },
    {
      name: `a freeze of ${victim}`,
      isFailure: true,
      async run(deployment, random) {
        const process = pick(deployment, random);
        process.freeze();
        await pause(random.between(1_000, AWAY_MS_MAX));
        process.wake();
        await deployment.settled();
      },
    },
  ];
}

async function rollingRestart(deployment: Deployment): Promise<void> {
  for (const place of deployment.processes) await restart(deployment, place);
}

async function restart(deployment: Deployment, place: ManagedProcess): Promise<void> {
  const { code, signal } = await place.stop();
  if (code !== 0) throw new Error(`${place.name} ended with ${signal ?? code} after SIGTERM`);
  await deployment.startAgain(place);
}

/** Follows docs/operating/access.md: add the new keys, switch the clients, then revoke the old keys. */
async function rotateSecrets({ secrets, processes }: Deployment): Promise<void> {
  const reloads = (): number[] => processes.map(({ server }) => server.output.split(' reloaded"').length);
  const change = async (files: number, write: () => void): Promise<void> => {
    const before = reloads();
    write();
    await until(() => reloads().every((count, i) => count >= before[i] + files));
  };
  const keys = newKeys();
  await change(3, () => {
    secrets.writeKeys(secrets.keys, keys);
    secrets.writeCertificate();
    secrets.writeClusterKey();
  });
  secrets.keys = keys;
  await change(1, () => secrets.writeKeys(keys));
}

async function interruptOptionalParts(deployment: Deployment, random: Random): Promise<void> {
  const { kafka, redis, sink } = deployment;
  if (!sink.isRunning) throw new Error('the sink ended by itself');
  kafka.pause();
  await Promise.all([redis.kill(), sink.kill()]);
  await pause(random.between(1_000, AWAY_MS_MAX));
  kafka.resume();
  await Promise.all([redis.start(), deployment.startSink()]);
}
