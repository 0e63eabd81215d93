/** Scenarios in which links between regions fail briefly or partly. None of them should cause a wrong eviction. */
import { pause } from '../../../harness/servers/holdfast.ts';
import { sum } from '../../../loadtest/results/statistics.ts';
import { Holders } from './holders.ts';
import { type Region, REGIONS } from './network.ts';
import type { Figure, Scenario } from './scenario.ts';
import { HOME, type RegionalService } from './service.ts';

/** The share of the packets from one region to another that are dropped. */
type Loss = (from: Region, to: Region) => number;

/** After this time from the start of a pause, an eviction or the expiry of a lease would have shown. */
const OBSERVED_MS = 9_000;
/** Long enough for the home to be evicted. */
const ABSENCE_MS = 6_000;

const allLinks: Loss = (from, to) => Number(from === HOME || to === HOME);
const oneLink: Loss = (from, to) => (from === 'eu-west' || to === 'eu-west' ? 0 : 1);
const outgoing: Loss = (from) => Number(from === HOME);
const incoming: Loss = (_, to) => Number(to === HOME);

/** Runs `fault`, and returns the evictions by `evictors`, and what the clients outside the home have lost. */
async function harmOf(
  service: RegionalService,
  about: string,
  evictors: readonly Region[],
  fault: () => Promise<unknown>,
): Promise<Figure[]> {
  const evictions = async (): Promise<number> =>
    sum(await Promise.all(evictors.map((region) => service.evictionsBy(region))));
  const [holders, before] = await Promise.all([Holders.begin(service), evictions()]);
  await fault();
  const lost = await holders.end(about);
  const what = `${about}: evictions by ${evictors.length > 1 ? 'any region' : evictors[0]}`;
  return [{ what, value: (await evictions()) - before, unit: '', max: 0 }, ...lost];
}

/** A fault after which the home should still serve the global locks. */
function harmless(name: string, about: string, fault: (service: RegionalService) => Promise<void>): Scenario {
  const run = async (service: RegionalService): Promise<Figure[]> => {
    const harm = await harmOf(service, about, REGIONS, () =>
      Promise.all([fault(service), pause(OBSERVED_MS)]),
    );
    const hasMoved = (await service.ownerSeenFrom('eu-west')) !== HOME;
    return [{ what: `${about}: moves of the place`, value: Number(hasMoved), unit: '', max: 0 }, ...harm];
  };
  return { name, about, isBrief: true, run };
}

function linkFault(name: string, fault: string, loss: Loss, seconds: number): Scenario {
  return harmless(name, `${fault} for ${seconds} s`, ({ network }) => network.disturb(loss, 1_000 * seconds));
}

async function election(service: RegionalService): Promise<void> {
  await service.killOne(HOME, 'global');
  await pause(OBSERVED_MS);
  service.start(HOME);
}

const RETURN = `the home returns after ${ABSENCE_MS / 1_000} s`;

function homeReturns(service: RegionalService): Promise<Figure[]> {
  return harmOf(service, RETURN, [HOME], async () => {
    await service.network.disturb(allLinks, ABSENCE_MS);
    await pause(OBSERVED_MS);
  });
}

export const PAUSES: readonly Scenario[] = [
  ...[0.5, 3].map((seconds) => linkFault('link-pause', 'one link of the home pauses', oneLink, seconds)),
  ...[1, 2, 3].map((seconds) => linkFault('home-pause', 'all links of the home pause', allLinks, seconds)),
  linkFault('one-way', 'the home sends nothing', outgoing, 3),
  linkFault('one-way', 'the home receives nothing', incoming, 3),
  linkFault('lossy', 'the links of the home lose 20 %', (from, to) => 0.2 * allLinks(from, to), 15),
  // Both ends of the link vote against each other, and the third region against neither.
  linkFault('minority', 'one link of the home fails', oneLink, 10),
  harmless('election', "etcd's leader is killed", election),
  { name: 'home-returns', about: RETURN, isBrief: true, run: homeReturns },
];
