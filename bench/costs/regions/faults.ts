/**
 * Scenarios in which regions and servers fail and recover. Their targets are in docs/operating/regions.md.
 */
import { checkClaims } from '../../../harness/chaos/checker.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { Holders } from './holders.ts';
import { Offered } from './offered.ts';
import { Rivals, Steady } from './measure.ts';
import { REGIONS } from './network.ts';
import { type Figure, fresh, type Scenario } from './scenario.ts';
import { HOME, type RegionalService } from './service.ts';

/** Enough names that most of the 512 slots get one. */
const NAMES_OF_ALL_SLOTS = 2_000;
/** A lock with a TTL of 10 s is renewed when two thirds of it are left. */
const SERVED_SECONDS_MAX = 6.6;
/** A recovery that takes longer is reported with this time. */
const HOMECOMING_MS_MAX = 130_000;
/** Assumed failure rates, higher than those that operators of large networks report. */
const TIMES_A_MONTH = {
  homeKilled: 0.5,
  homeCut: 2,
  otherLost: 5,
  processesKilled: 2,
  leaderKilled: 4,
} as const;
const PATIENT = { timeoutMs: 120_000 };

/** Acquires locks in nearly all slots. Returns the times of the first and last grant, in ms since `from`. */
async function takeAllSlots(service: RegionalService, from: number): Promise<{ first: number; all: number }> {
  const client = service.client('us-west', PATIENT);
  const prefix = fresh('slots');
  const times = await Promise.all(
    Array.from({ length: NAMES_OF_ALL_SLOTS }, async (_, i) => {
      const lock = await client.acquire(`${prefix}${i}`, { maxHoldMs: 0 });
      void lock.release().catch(() => {});
      return performance.now() - from;
    }),
  );
  await client.close();
  return { first: Math.min(...times), all: Math.max(...times) };
}

/** Measures the takeover after `strike` has hit the home region, and what it costs the clients elsewhere. */
async function takeover(
  service: RegionalService,
  what: string,
  strike: () => Promise<void> | void,
): Promise<Figure[]> {
  const holders = await Holders.begin(service);
  const struckAt = performance.now();
  await strike();
  const { first, all } = await takeAllSlots(service, struckAt);
  return [
    {
      what: `${what}: first global grant elsewhere`,
      value: first / 1_000,
      unit: 's',
      max: SERVED_SECONDS_MAX,
    },
    { what: `${what}: all global slots served`, value: all / 1_000, unit: 's', max: SERVED_SECONDS_MAX },
    ...(await holders.end(what)),
  ];
}

/**
 * Measures how long slots and the etcd leader take to return home after a repair, and what clients notice.
 */
async function homecoming(
  service: RegionalService,
  what: string,
  repair: () => Promise<void>,
): Promise<Figure[]> {
  const client = service.client('eu-west', PATIENT);
  const steady = new Steady(client, fresh('heal'));
  const from = performance.now();
  await repair();
  const until = async (isHome: () => Promise<boolean>): Promise<number> => {
    while (!(await isHome()) && performance.now() < from + HOMECOMING_MS_MAX) await pause(250);
    return (performance.now() - from) / 1_000;
  };
  const owners = await until(async () => (await service.ownerOfGlobal()) === HOME);
  const leader = await until(async () => (await service.leader()) === HOME);
  await pause(2_000);
  const pauseMs = steady.longestPauseMs(from);
  await steady.stop();
  await client.close();
  return [
    { what: `${what}: owners home again`, value: owners, unit: 's', max: 120 },
    { what: `${what}: leader home again`, value: leader, unit: 's', max: 120 },
    { what: `${what}: longest pause meanwhile`, value: pauseMs / 1_000, unit: 's', max: 1 },
    { what: `${what}: slowest request meanwhile`, value: steady.slowestMs / 1_000, unit: 's', max: Infinity },
  ];
}

async function homeKilled(service: RegionalService): Promise<Figure[]> {
  const offered = new Offered(service);
  return [
    ...(await takeover(service, 'home killed', () => service.lose(HOME))),
    ...(await homecoming(service, 'home back', () => service.bringBack(HOME))),
    ...(await offered.stop('home killed', TIMES_A_MONTH.homeKilled, HOME)),
  ];
}

async function homeCut(service: RegionalService): Promise<Figure[]> {
  const inside = service.client(HOME, { timeoutMs: 3_000 });
  await inside.get('open-the-connection');
  const offered = new Offered(service);
  let steady!: Steady;
  const takenOver = await takeover(service, 'home cut off', async () => {
    await service.network.cut(HOME);
    steady = new Steady(inside, fresh('cut'));
  });
  await steady.stop();
  const heal = async (): Promise<void> => service.network.heal();
  const figures = await homecoming(service, 'home joined again', heal);
  await inside.close();
  return [
    { what: 'home cut off: global grants there', value: steady.grants.length, unit: '', max: 0 },
    ...takenOver,
    ...figures,
    ...(await offered.stop('home cut off', TIMES_A_MONTH.homeCut, HOME)),
  ];
}

// These measure only the takeover. The two above also wait over a minute for the slots to return.

function homeLost(service: RegionalService): Promise<Figure[]> {
  return takeover(service, 'home region lost', () => service.lose(HOME));
}

function homeIsolated(service: RegionalService): Promise<Figure[]> {
  return takeover(service, 'home region isolated', () => service.network.cut(HOME));
}

/** Like a machine without power, a frozen program closes no connection. */
function ownerFrozen(service: RegionalService): Promise<Figure[]> {
  return takeover(service, 'owner frozen', () => service.freeze(HOME, 'SIGSTOP'));
}

function machineFrozen(service: RegionalService): Promise<Figure[]> {
  return takeover(service, "owner and etcd's leader frozen", () => {
    for (const name of ['holdfast', 'global'] as const) service.freeze(HOME, 'SIGSTOP', name);
  });
}

async function otherLost(service: RegionalService): Promise<Figure[]> {
  const client = service.client(HOME, PATIENT);
  const steady = new Steady(client, fresh('other'));
  await pause(2_000);
  const offered = new Offered(service);
  const from = performance.now();
  await service.lose('us-west');
  await pause(15_000);
  const value = steady.longestPauseMs(from) / 1_000;
  await steady.stop();
  await client.close();
  await service.bringBack('us-west');
  return [
    { what: 'another region lost: pause of global locks', value, unit: 's', max: 2 },
    ...(await offered.stop('another region lost', TIMES_A_MONTH.otherLost, 'us-west')),
  ];
}

/** Simulates a crash caused by a bad release. The processes restart at once, and their slots return later. */
async function processesKilled(service: RegionalService): Promise<Figure[]> {
  const offered = new Offered(service);
  await service.killOne(HOME, 'holdfast');
  await service.bringBack(HOME);
  await service.settled();
  return offered.stop("home's Holdfast processes killed", TIMES_A_MONTH.processesKilled);
}

async function leaderKilled(service: RegionalService): Promise<Figure[]> {
  const offered = new Offered(service);
  await service.killOne(HOME, 'global');
  await pause(10_000);
  await service.bringBack(HOME);
  await pause(10_000);
  return offered.stop("etcd's leader killed", TIMES_A_MONTH.leaderKilled);
}

/** A process that starts in an isolated region can still serve the locks of that region's place. */
async function startedAlone(service: RegionalService): Promise<Figure[]> {
  const region = 'eu-west';
  await service.killOne(region, 'holdfast');
  await service.network.cut(region);
  const from = performance.now();
  service.start(region);
  const client = service.client(region, { ...PATIENT, place: region });
  await client.acquire(fresh('alone'), { maxHoldMs: 0 });
  const value = (performance.now() - from) / 1_000;
  await client.close({ releaseLocks: true });
  service.network.heal();
  await service.serving(region);
  return [{ what: 'started in a region that is cut off: first regional grant', value, unit: 's', max: 20 }];
}

/** Cuts, kills and heals regions at random while clients everywhere compete for a few locks. */
async function random(service: RegionalService, seconds: number): Promise<Figure[]> {
  const clients = REGIONS.flatMap((region) =>
    Array.from({ length: 6 }, (_, i) => [`${region} ${i}`, service.client(region)] as const),
  );
  const prefix = fresh('random');
  const rivals = new Rivals(
    clients,
    Array.from({ length: 12 }, (_, i) => `${prefix}${i}`),
  );
  const until = performance.now() + seconds * 1_000;
  while (performance.now() < until) {
    await pause(3_000 + Math.random() * 10_000);
    const region = REGIONS[Math.floor(Math.random() * REGIONS.length)];
    const isKilled = Math.random() < 0.5;
    if (isKilled) await service.lose(region);
    else await service.network.cut(region);
    await pause(1_000 + Math.random() * 20_000);
    if (isKilled) await service.bringBack(region);
    else service.network.heal();
  }
  await pause(3_000);
  await rivals.stop();
  await Promise.all(clients.map(([, client]) => client.close()));
  const wrong = checkClaims(rivals.held);
  for (const one of wrong) process.stderr.write(`${one}\n`);
  return [
    {
      what: `${rivals.held.length} claims under random faults: violations`,
      value: wrong.length,
      unit: '',
      max: 0,
    },
  ];
}

/** Longest first, so that parallel services finish at about the same time. */
export const FAULTS: readonly Scenario[] = [
  { name: 'random', about: 'random cuts and kills', run: random },
  { name: 'home-killed', about: 'the home region is killed and comes back', run: homeKilled },
  { name: 'home-cut', about: 'the home region is cut off and reconnected', run: homeCut },
  { name: 'processes-killed', about: 'all Holdfast processes at home are killed', run: processesKilled },
  { name: 'other-lost', about: 'a region that is not the home is killed', run: otherLost },
  { name: 'started-alone', about: 'a process starts in a region that is cut off', run: startedAlone },
  { name: 'leader-killed', about: 'the leader of the global etcd is killed', run: leaderKilled },
  { name: 'home-lost', about: 'the home region is killed while idle', isBrief: true, run: homeLost },
  { name: 'home-isolated', about: 'the home region is cut off while idle', isBrief: true, run: homeIsolated },
  { name: 'owner-frozen', about: 'the owner of the global slots freezes', isBrief: true, run: ownerFrozen },
  {
    name: 'machine-frozen',
    about: "that owner freezes together with etcd's leader",
    isBrief: true,
    run: machineFrozen,
  },
];
