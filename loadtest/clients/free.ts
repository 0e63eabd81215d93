/** The clients that wait for an arrival, in the order in which they became free. */
import type { Part } from '../steps.ts';
import type { Client } from './client.ts';

/** A FIFO queue whose head is at `first`. */
interface Queue {
  clients: Client[];
  first: number;
}

export class FreeClients {
  size = 0;
  private readonly parts: readonly Part[];
  /** By part. */
  private readonly queues: readonly Queue[];

  /** @param areBound whether each client stays with its part, whose setup it has run. Otherwise it serves any. */
  constructor(parts: readonly Part[], areBound: boolean) {
    const shared = { clients: [], first: 0 };
    this.parts = parts;
    this.queues = parts.map(() => (areBound ? { clients: [], first: 0 } : shared));
  }

  has(part: number): boolean {
    const { clients, first } = this.queues[part];
    return first < clients.length;
  }

  push(client: Client): void {
    this.size++;
    this.queues[this.parts.indexOf(client.part)].clients.push(client);
  }

  shift(part: number): Client {
    const queue = this.queues[part];
    const client = queue.clients[queue.first++];
    if (queue.first > 1024 && queue.first * 2 > queue.clients.length) {
      queue.clients = queue.clients.slice(queue.first);
      queue.first = 0;
    }
    this.size--;
    return client;
  }
}
