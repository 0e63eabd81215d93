/**
 * One real server on the embedded store, and its clients, shared by a test file and the suites it
 * imports.
 */
import { afterAll, beforeAll } from 'vitest';
import { Holdfast, type HoldfastOptions } from '../../../src/client/index.ts';
import { FakeService } from '../../../src/client/testing/fake-service.ts';
import { type HoldfastServer, startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';

export class LiveServer {
  server!: HoldfastServer;
  private folder!: Awaited<ReturnType<typeof temporaryFolder>>;
  private readonly clients: Holdfast[] = [];

  async start(args: readonly string[] = []): Promise<void> {
    this.folder = await temporaryFolder();
    this.server = await startHoldfast({ folder: this.folder.path, args });
  }

  /** Restarts the server on the same port, with the same data. */
  async startAgain(): Promise<void> {
    this.server = await startHoldfast({ folder: this.folder.path, port: this.server.port });
  }

  /** A client that is closed at the end. */
  client(options: Partial<HoldfastOptions> = {}): Holdfast {
    const client = new Holdfast({ url: this.server.url, ...options });
    this.clients.push(client);
    return client;
  }

  async stop(): Promise<void> {
    await Promise.all(this.clients.map((client) => client.close({ graceMs: 0, releaseLocks: true })));
    await this.server?.kill();
    await this.folder?.remove();
  }
}

let shared: LiveServer | undefined;

/** The first call's `args` are passed to the server. */
export function useServer(args: readonly string[] = []): LiveServer {
  if (shared !== undefined) return shared;
  const live = (shared = new LiveServer());
  beforeAll(() => live.start(args));
  afterAll(() => live.stop());
  return live;
}

export type Service = Pick<LiveServer, 'client'>;

/** For `describe.each`: a suite that runs against both keeps the fake true to the real server. */
export function useServices(): [name: string, service: Service][] {
  const fake = new FakeService();
  afterAll(() => fake.close());
  return [
    ['the real server', useServer()],
    ['the fake service', fake],
  ];
}

/** Resolves with the reason once the signal has aborted. */
export function aborted(signal: AbortSignal): Promise<unknown> {
  if (signal.aborted) return Promise.resolve(signal.reason);
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(signal.reason)));
}

export const EVENTUALLY = { timeout: 60_000, interval: 20, failFast: true };
