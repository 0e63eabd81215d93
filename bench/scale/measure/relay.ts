/**
 * A TCP relay between Holdfast and one etcd that delays etcd's responses. It simulates distance on kernels
 * without netem. It is a separate process, so that its timing does not depend on what is measured.
 *
 *   node relay.js '{"delayMs":5,"toPort":2379}'     prints the port it listens on
 */
import { createServer, connect, type AddressInfo, type Socket } from 'node:net';

interface RelaySettings {
  readonly delayMs: number;
  readonly toPort: number;
}

/** Forwards chunks in order after the delay, with one timer for all of them. */
class DelayLine {
  private readonly to: Socket;
  private readonly delayMs: number;
  private readonly waiting: { readonly dueAt: number; readonly chunk: Buffer | undefined }[] = [];
  private timer: NodeJS.Timeout | undefined;

  constructor(to: Socket, delayMs: number) {
    this.to = to;
    this.delayMs = delayMs;
  }

  /** @param chunk undefined marks the end of the stream */
  push(chunk: Buffer | undefined): void {
    this.waiting.push({ dueAt: performance.now() + this.delayMs, chunk });
    this.arm();
  }

  private arm(): void {
    if (this.timer !== undefined || this.waiting.length === 0) return;
    const inMs = Math.max(0, this.waiting[0].dueAt - performance.now());
    this.timer = setTimeout(() => this.fire(), inMs);
  }

  private fire(): void {
    this.timer = undefined;
    const now = performance.now();
    while (this.waiting.length > 0 && this.waiting[0].dueAt <= now) {
      const { chunk } = this.waiting.shift()!;
      if (chunk === undefined) this.to.end();
      else this.to.write(chunk);
    }
    this.arm();
  }
}

const { delayMs, toPort } = JSON.parse(process.argv[2]) as RelaySettings;
const server = createServer({ noDelay: true }, (near) => {
  const far = connect({ port: toPort, host: '127.0.0.1', noDelay: true });
  const responses = new DelayLine(near, delayMs);
  near.pipe(far);
  far.on('data', (chunk: Buffer) => responses.push(chunk)).on('end', () => responses.push(undefined));
  for (const [one, other] of [
    [near, far],
    [far, near],
  ]) {
    one.on('error', () => other.destroy());
    one.on('close', () => setTimeout(() => other.destroy(), 2 * delayMs));
  }
});
server.listen(0, '127.0.0.1', () => process.stdout.write(`${(server.address() as AddressInfo).port}\n`));
process.on('disconnect', () => process.exit(0));
