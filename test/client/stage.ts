/** One client and one server on a virtual clock. */
import { expect } from 'vitest';
import { Holdfast, type HoldfastError, type HoldfastOptions, type Lock } from '../../src/client/index.ts';
import type { MemoryRequest } from '../../src/client/testing/messages.ts';
import { Machine } from './model-machine.ts';
import { ModelServer } from './model-server.ts';
import { ModelService } from './model-service.ts';
import { settled, World } from './model-world.ts';

export class Stage {
  readonly world: World;
  readonly service: ModelService;
  readonly server: ModelServer;
  readonly machine: Machine;
  readonly holdfast: Holdfast;
  readonly requests: MemoryRequest[] = [];

  constructor(options: Partial<HoldfastOptions>, seed = 1) {
    this.world = new World(seed);
    this.service = new ModelService(this.world);
    this.service.onRequest = (request) => this.requests.push(request);
    this.server = new ModelServer(this.service);
    this.machine = new Machine(this.world, new Map([['a', this.server]]));
    this.machine.lossRate = 0;
    this.holdfast = new Holdfast({ url: 'http://a', ...options }, this.machine.host());
  }

  pass(ms: number): Promise<void> {
    return this.world.until(this.world.now + ms);
  }

  acquire(ttlMs: number, name = 'lock'): Promise<Lock> {
    return settled(this.world, this.holdfast.acquire(name, { ttlMs }));
  }

  errorOf(call: Promise<unknown>): Promise<HoldfastError> {
    return settled(
      this.world,
      call.then(
        () => expect.unreachable(),
        (error: HoldfastError) => error,
      ),
    );
  }

  /** Waits for the lock forever. The result shows how the wait has ended so far. */
  wait(): { lock?: Lock; error?: HoldfastError } {
    const result: ReturnType<Stage['wait']> = {};
    this.holdfast.elect('lock').then(
      (lock) => (result.lock = lock),
      (error: HoldfastError) => (result.error = error),
    );
    return result;
  }
}
