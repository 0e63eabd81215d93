/** The in-memory service of `holdfast/testing` on the simulation's clock, with faults and observers. */
import { MemoryService } from '../../src/client/testing/memory-service.ts';
import type { MemoryRequest, Respond } from '../../src/client/testing/messages.ts';
import { CODES, type ErrorCode } from '../../src/platform/errors.ts';
import type { World } from './model-world.ts';

export class ModelService extends MemoryService {
  onRequest: (request: MemoryRequest) => void = () => {};
  /** While it is set, every request is rejected with this code. */
  rejection: ErrorCode | undefined;
  /** How late the responses are. Not for HTTP, whose model collects a batch's responses at once. */
  delayMs = 0;
  private readonly world: World;

  constructor(world: World) {
    super({
      now: () => world.now,
      after(delayMs, run) {
        let isCancelled = false;
        world.after(delayMs, () => isCancelled || run());
        return { cancel: () => (isCancelled = true) };
      },
    });
    this.world = world;
  }

  holderOf(name: string): string | undefined {
    return this.lock(name).holders[0]?.token;
  }

  waitersOf(name: string): string[] {
    return this.lock(name).queue.map(({ request }) => request.token);
  }

  revisionOf(name: string): number {
    return this.lock(name).revision;
  }

  override handle(request: MemoryRequest, respond: Respond): (() => void) | void {
    this.onRequest(request);
    const code = this.rejection;
    if (code) return respond({ status: CODES[code].status, code });
    const { delayMs, world } = this;
    return super.handle(request, delayMs ? (late) => world.after(delayMs, () => respond(late)) : respond);
  }
}
