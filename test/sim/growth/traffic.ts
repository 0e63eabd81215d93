/** Counts what the processes of a simulated cluster exchange with the stores and with each other. */
import type { Cluster } from '../cluster.ts';
import type { SimProcess } from '../process.ts';
import type { ModelConnection } from '../world/model-connection.ts';

export interface Traffic {
  commits: number;
  /** Calls to the stores other than commits, including renewals of leases. */
  requests: number;
  /** Keys and values in replies and watch events. */
  bytesRead: number;
  /** Frames between processes. */
  messages: number;
}

const CALLS = [
  'get',
  'range',
  'changedAfter',
  'txn',
  'commit',
  'confirm',
  'grantLease',
  'revokeLease',
  'keepAlive',
  'compact',
  'status',
] as const;

/** Call this before the processes start. The result keeps counting. */
export function countTraffic(cluster: Cluster): Traffic {
  const traffic = { commits: 0, requests: 0, bytesRead: 0, messages: 0 };
  for (const connection of cluster.connections) countCalls(connection, traffic);
  for (const process of cluster.processes) countMessages(process, traffic);
  return traffic;
}

function countCalls(connection: ModelConnection, traffic: Traffic): void {
  for (const name of CALLS) {
    const call = connection[name].bind(connection) as (...args: unknown[]) => Promise<unknown>;
    const counted: typeof call = async (...args) => {
      traffic[name === 'commit' ? 'commits' : 'requests']++;
      const reply = await call(...args);
      traffic.bytesRead += bytesIn(reply);
      return reply;
    };
    Object.assign(connection, { [name]: counted });
  }
  const watch = connection.watch.bind(connection);
  connection.watch = (from, to, revision, onEvents, ...rest) => {
    const counted: typeof onEvents = (events) => {
      traffic.bytesRead += bytesIn(events);
      onEvents(events);
    };
    return watch(from, to, revision, counted, ...rest);
  };
}

function bytesIn(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length;
  if (typeof value !== 'object' || value === null) return 0;
  return Object.values(value).reduce((sum: number, part) => sum + bytesIn(part), 0);
}

/** Both directions of a link pass through the process that accepted it. */
function countMessages(process: SimProcess, traffic: Traffic): void {
  const accept = process.accept.bind(process);
  process.accept = (wire) => {
    const called = accept({
      ...wire,
      send(frame) {
        traffic.messages++;
        wire.send(frame);
      },
    });
    return {
      ...called,
      message(frame, ageMs) {
        traffic.messages++;
        called.message(frame, ageMs);
      },
    };
  };
}
