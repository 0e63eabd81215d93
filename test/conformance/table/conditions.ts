/** The conditions of the table. Each starts its servers once, for the cells of all features and languages. */
import { randomUUID } from 'node:crypto';
import { until } from '../../../harness/patience.ts';
import { pause } from '../../../harness/servers/holdfast.ts';
import { Owners } from '../../../harness/servers/owners.ts';
import type { Cell } from './cell.ts';
import type { Service } from './service.ts';

const REQUESTS_PER_SECOND = 25;
/** Long enough for a driver to send its calls, and too short for its client to give up the connection. */
const IN_FLIGHT_MS = 500;

export interface Course {
  begin?(cells: readonly Cell[]): unknown;
  /** Runs for each cell, once it has made its calls under the condition. */
  strike?(cell: Cell): Promise<void>;
  end?(): unknown;
}

/** Starts the servers, which are healthy until `begin`. */
export type Condition = (service: Service) => Promise<Course>;

function dropResponses(cells: readonly Cell[], isOn = true): void {
  for (const tap of cells.flatMap(({ taps }) => taps)) tap.dropsResponses = isOn;
}

export const shardDown: Condition = async (service) => {
  await service.startTwoOwners(2);
  const [up, down] = service.cluster.shards;
  const ownersInUp = await Owners.read([up.endpoints]);
  service.isDown = (name) => ownersInUp.addressOf(name) === '';
  return { begin: () => down.members[0].kill(), end: () => down.members[0].start() };
};

export const rateLimit: Condition = async (service) => {
  await service.startTwoOwners(1);
  service.hasRateLimit = true;
  return { begin: () => service.limitRate(REQUESTS_PER_SECOND), end: () => service.limitRate(Infinity) };
};

/** A leak fills the memory, and takes whatever becomes free. Each client also has to reconnect once. */
export const fullService: Condition = async (service) => {
  const owner = await service.startEmbedded(['--memory-limit', '64MiB']);
  service.open(owner, [owner.port], [owner.port, owner.port]);
  const headers = { ...service.headersOf(), 'content-type': 'application/json' };
  const batch = async (ops: object[]): Promise<{ code?: string }[]> => {
    const body = JSON.stringify({ ops });
    const response = await fetch(`${owner.url}/v1/batch`, { method: 'POST', headers, body });
    return ((await response.json()) as { results: [] }).results;
  };
  const leaked: object[][] = [];
  const leakUntilFull = async (): Promise<boolean> => {
    const claims = Array.from({ length: 200 }, () => ({ name: randomUUID(), lockToken: randomUUID() }));
    const terms = { op: 'acquire', ttlMs: 600_000, metadata: { note: 'x'.repeat(990) } };
    const results = await batch(claims.map((claim) => ({ ...claim, ...terms })));
    leaked.push(claims.filter((_, i) => !results[i].code).map((claim) => ({ ...claim, op: 'release' })));
    return results[0].code === 'overloaded';
  };
  let leaking: Promise<void> | undefined;
  let isOver = false;
  return {
    async begin() {
      await until(leakUntilFull);
      leaking = (async () => {
        for (; !isOver; await pause(250)) await until(leakUntilFull);
      })();
    },
    strike: async ({ taps }) => taps.forEach((tap) => tap.breakLinks()),
    async end() {
      isOver = true;
      await leaking;
      for (const releases of leaked) if (releases.length > 0) await batch(releases);
    },
  };
};

/** The connections break while the service has executed calls whose responses never arrive. */
export const reconnect: Condition = async (service) => {
  await service.startTwoOwners(1);
  return {
    begin: (cells) => dropResponses(cells),
    async strike(cell) {
      await pause(IN_FLIGHT_MS);
      for (const tap of cell.taps) tap.breakLinks();
      dropResponses([cell], false);
    },
  };
};

export const goneForGood: Condition = async (service) => {
  await service.startTwoOwners(1);
  return { begin: (cells) => cells.flatMap(({ taps }) => taps).forEach((tap) => tap.goDown()) };
};

/** The client doesn't know yet which of its last calls were granted. */
export const close: Condition = async (service) => {
  await service.startTwoOwners(1);
  return { begin: (cells) => dropResponses(cells), strike: () => pause(IN_FLIGHT_MS) };
};
