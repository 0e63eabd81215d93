/** Scenarios in which links between regions fail briefly or partly. None of them should move the global place. */
import { pause } from '../../../harness/servers/holdfast.ts';
import { Holders } from './holders.ts';
import type { Region } from './network.ts';
import type { Figure, Scenario } from './scenario.ts';
import { HOME, type RegionalService } from './service.ts';

/** The share of the packets from one region to another that are dropped. */
type Loss = (from: Region, to: Region) => number;

/** After this time from the start of a pause, an eviction or the expiry of a lease would have shown. */
const OBSERVED_MS = 9_000;

const allLinks: Loss = (from, to) => Number(from === HOME || to === HOME);
const oneLink: Loss = (from, to) => (from === 'eu-west' || to === 'eu-west' ? 0 : 1);
const outgoing: Loss = (from) => Number(from === HOME);
const incoming: Loss = (_, to) => Number(to === HOME);

function scenario(name: string, fault: string, loss: Loss, seconds: number): Scenario {
  const about = `${fault} for ${seconds} s`;
  const run = async (service: RegionalService): Promise<Figure[]> => {
    const holders = await Holders.begin(service);
    await Promise.all([service.network.disturb(loss, 1_000 * seconds), pause(OBSERVED_MS)]);
    const lost = await holders.end(about);
    const hasMoved = (await service.ownerSeenFrom('eu-west')) !== HOME;
    return [{ what: `${about}: moves of the place`, value: Number(hasMoved), unit: '', max: 0 }, ...lost];
  };
  return { name, about, isBrief: true, run };
}

export const PAUSES: readonly Scenario[] = [
  ...[0.5, 3].map((seconds) => scenario('link-pause', 'one link of the home pauses', oneLink, seconds)),
  ...[1, 2, 3].map((seconds) => scenario('home-pause', 'all links of the home pause', allLinks, seconds)),
  scenario('one-way', 'the home sends nothing', outgoing, 3),
  scenario('one-way', 'the home receives nothing', incoming, 3),
  scenario('lossy', 'the links of the home lose 20 %', (from, to) => 0.2 * allLinks(from, to), 15),
];
