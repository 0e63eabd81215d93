/** The environment of one seed: a service with two servers, the injected faults, and the checks. */
import type { HttpResponse } from '../../../src/client/transport/web-socket.ts';
import type { Lock } from '../../../src/client/index.ts';
import { CONTINUE_AFTER_MS, REQUEST_MS } from '../../../src/client/limits.ts';
import type { MemoryRequest } from '../../../src/client/testing/messages.ts';
import { Kind } from '../../../src/platform/op.ts';
import { Machine } from '../model-machine.ts';
import { ModelServer } from '../model-server.ts';
import { ModelService } from '../model-service.ts';
import { World } from '../model-world.ts';

export const HOSTS = ['a', 'b'];
/** How long programs run and faults occur. */
export const RUN_MS = 30 * 60_000;

const PROXY_RESPONSES: readonly HttpResponse[] = [
  { status: 404, text: '404 page not found' },
  { status: 403, text: '{"code":"forbidden"}' },
  { status: 401, text: '' },
  { status: 502, text: '<html>Bad Gateway</html>' },
  { status: 200, text: '<html>Please sign in</html>' },
  { status: 200, text: '{}' },
];

/** The requests of one acquire. */
interface Copies {
  readonly firstAt: number;
  readonly linksBefore: number;
  count: number;
}

export class Scene {
  readonly world: World;
  readonly service: ModelService;
  readonly servers: ModelServer[];
  readonly failures: unknown[] = [];
  /** How often each kind of event happened. */
  readonly counts = new Map<string, number>();
  /** Locks that were handed to programs, by token. */
  readonly locks = new Map<string, Lock>();
  /** The access token that the servers accept. */
  key = 'key-0';
  /** When the last fault ends. */
  troubleUntil = 0;
  private readonly machines: Machine[] = [];
  private readonly copies = new Map<string, Copies>();

  constructor(seed: number) {
    this.world = new World(seed);
    this.service = new ModelService(this.world);
    this.servers = HOSTS.map(() => new ModelServer(this.service));
    for (const server of this.servers) server.accepts = (key) => key === this.key;
    this.service.onRequest = (request) => this.countCopies(request);
    this.service.onFreed = (token) => {
      const remainingMs = this.locks.get(token)?.remainingMs() ?? 0;
      this.check(remainingMs === 0, `a lock that the service has freed is trusted for ${remainingMs} ms`);
    };
  }

  check(isRight: boolean, what: string): void {
    if (!isRight) this.failures.push(new Error(`at ${Math.round(this.world.now)} ms: ${what}`));
  }

  count(event: string): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + 1);
  }

  addMachine(): Machine {
    const machine = new Machine(this.world, new Map(HOSTS.map((host, i) => [host, this.servers[i]])));
    this.machines.push(machine);
    return machine;
  }

  /** Delays what the machine sends in the next `ms`. Only the end of the run limits the delay. */
  jam(machine: Machine, ms: number): void {
    const { now, random } = this.world;
    machine.jam = { endsAt: now + ms, deliversAt: Math.min(RUN_MS, now + 30_000 * (1 / random() - 1)) };
    this.troubleUntil = Math.max(this.troubleUntil, now + ms);
  }

  fault(): void {
    const { world, service, servers } = this;
    const machine = world.pick(this.machines.slice(-2));
    const ms = world.between(100, world.pick([3_000, 3_000, 20_000, 100_000]));
    // Each fault returns a function that ends it, unless it ends by itself.
    const faults: Record<string, () => (() => void) | void> = {
      block: () => machine.block(ms),
      sleep: () => machine.sleep(ms),
      cut: () => machine.cut(ms),
      jam: () => this.jam(machine, ms),
      reset: () => machine.reset(),
      'slow connects': () => {
        machine.connectMs = world.between(2_000, 8_000);
        machine.reset();
        return () => (machine.connectMs = 0);
      },
      kill: () => {
        for (const server of servers.slice(world.pick([0, 1]))) server.kill();
        return () => servers.forEach((server) => (server.isUp = true));
      },
      proxy: () => {
        const response = world.pick(PROXY_RESPONSES);
        for (const server of servers) Object.assign(server, { proxyResponse: response }).breakConnections();
        return () => servers.forEach((server) => (server.proxyResponse = undefined));
      },
      reject: () => {
        service.rejection = world.pick(['moving', 'overloaded', 'outcome_unknown', 'draining'] as const);
        return () => (service.rejection = undefined);
      },
      'new key': () => {
        this.key = `key-${world.now}`;
        for (const server of servers) server.closeWebSockets();
      },
    };
    const name = world.pick(Object.keys(faults));
    this.count(name);
    this.troubleUntil = Math.max(this.troubleUntil, world.now + ms);
    const end = faults[name]();
    if (end) world.after(ms, end);
  }

  /**
   * Without a rejection, an acquire is sent again only on a new link, to continue it, or if HTTP has
   * lost it.
   */
  private countCopies({ op, token, waitMs }: MemoryRequest): void {
    if (op !== Kind.acquire || this.service.rejection) return;
    const { now } = this.world;
    const links = this.counts.get('link') ?? 0;
    const copies = this.copies.get(token) ?? { firstAt: now, linksBefore: links, count: 0 };
    this.copies.set(token, copies);
    const periods = (now - copies.firstAt) / (waitMs > 0 ? CONTINUE_AFTER_MS : REQUEST_MS);
    // A late copy from a replaced link makes the client send one more, also if the first copy is the late one.
    const countMax = 3 + 2 * (links - copies.linksBefore) + periods;
    this.check(++copies.count <= countMax, `an acquire was sent ${copies.count} times`);
    if (now - copies.firstAt > CONTINUE_AFTER_MS) this.count('continued wait');
  }
}
