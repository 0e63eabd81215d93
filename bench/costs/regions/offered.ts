/**
 * Measures how much working time clients lose to a fault. In each region, a client requests a free global
 * lock every 100 ms, regardless of earlier requests. A request is good if its final response arrives within 2
 * s, including retries. Every other request counts as 100 ms lost.
 */
import type { Holdfast } from '../../../src/client/index.ts';
import { REGIONS, type Region } from './network.ts';
import { type Figure, fresh } from './scenario.ts';
import type { RegionalService } from './service.ts';

const EVERY_MS = 100;
const GOOD_MS = 2_000;
/** Longer than any fault here. */
const PATIENT = { timeoutMs: 180_000 };

export class Offered {
  private readonly clients: readonly (readonly [Region, Holdfast])[];
  private readonly lost = new Map<Region, number>(REGIONS.map((region) => [region, 0]));
  private readonly timer: NodeJS.Timeout;
  private readonly prefix = fresh('offered');
  private requests = 0;

  constructor(service: RegionalService) {
    this.clients = REGIONS.map((region) => [region, service.client(region, PATIENT)]);
    this.timer = setInterval(() => {
      for (const [region, client] of this.clients) void this.request(region, client);
    }, EVERY_MS);
  }

  /**
   * @param fault a description of the fault
   * @param timesAMonth how often per month it is assumed to happen
   * @param lost a region that failed entirely, whose clients are reported separately
   */
  async stop(fault: string, timesAMonth: number, lost?: Region): Promise<Figure[]> {
    clearInterval(this.timer);
    await new Promise((resolve) => setTimeout(resolve, GOOD_MS));
    await Promise.all(this.clients.map(([, client]) => client.close()));
    const seconds = (region: Region): number => (this.lost.get(region)! * EVERY_MS) / 1_000;
    const others = REGIONS.filter((region) => region !== lost).map(seconds);
    const unit = 's';
    const figures: Figure[] = [
      { what: `${fault}: time lost`, value: Math.max(...others), unit, max: Infinity, timesAMonth },
    ];
    if (lost !== undefined) {
      const what = `${fault}: time lost by clients that stay in that region`;
      figures.push({ what, value: seconds(lost), unit, max: Infinity });
    }
    return figures;
  }

  private async request(region: Region, client: Holdfast): Promise<void> {
    const late = setTimeout(() => this.lost.set(region, this.lost.get(region)! + 1), GOOD_MS);
    try {
      const lock = await client.acquire(`${this.prefix}${this.requests++}`, { maxHoldMs: 0 });
      clearTimeout(late);
      void lock.release().catch(() => {});
    } catch {
      // No final response: the timer counts the request as lost.
    }
  }
}
