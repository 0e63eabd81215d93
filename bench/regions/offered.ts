/**
 * How long clients can't work because of a fault. In each region a client asks for a free global
 * lock every 100 ms, whatever became of the requests before. One is good when it has its
 * final answer, repeats included, within 2 s. Each other one counts as 100 ms lost.
 */
import type { Holdfast } from '../../src/client/index.ts';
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
  private asked = 0;

  constructor(service: RegionalService) {
    this.clients = REGIONS.map((region) => [region, service.client(region, PATIENT)]);
    this.timer = setInterval(() => {
      for (const [region, client] of this.clients) void this.ask(region, client);
    }, EVERY_MS);
  }

  /**
   * @param fault in words
   * @param timesAMonth how often it is assumed to happen
   * @param lost the region whose clients are listed apart, because the region itself is gone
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

  private async ask(region: Region, client: Holdfast): Promise<void> {
    const late = setTimeout(() => this.lost.set(region, this.lost.get(region)! + 1), GOOD_MS);
    try {
      const lock = await client.acquire(`${this.prefix}${this.asked++}`, { maxHoldMs: 0 });
      clearTimeout(late);
      void lock.release().catch(() => {});
    } catch {
      // No final answer: it counts when its time is over.
    }
  }
}
