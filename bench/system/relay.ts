/** The process behind delay.ts. It is separate, so that its timers do not depend on what is measured. */
import { spawn } from 'node:child_process';
import { type AddressInfo, connect, createServer } from 'node:net';
import { type Readable, Transform, type Writable } from 'node:stream';

/** The relay stands before a TCP port on loopback, or between the standard streams of two `vde_plug`s. */
export type RelaySettings = { readonly roundTripMs: number } & (
  { readonly port: number } | { readonly commands: readonly (readonly string[])[] }
);

/** What a running relay can be told. `losses` has the share of packets that are dropped from each command. */
export type RelayChange = number | { readonly losses: readonly [number, number] };

const settings = JSON.parse(process.argv[2]) as RelaySettings;
let { roundTripMs } = settings;
let losses = [0, 0];
process.on('message', (change: RelayChange) => {
  if (typeof change === 'number') roundTripMs = change;
  else losses = [...change.losses];
});

/** Drops whole packets. In the stream of a `vde_plug`, each has its length in two bytes before it. */
function lossy(direction: number): Transform {
  let rest = Buffer.alloc(0);
  return new Transform({
    transform(chunk: Buffer, _, done): void {
      const kept: Buffer[] = [];
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= 2 && rest.length >= 2 + rest.readUInt16BE()) {
        const length = 2 + rest.readUInt16BE();
        if (Math.random() >= losses[direction]) kept.push(rest.subarray(0, length));
        rest = rest.subarray(length);
      }
      done(null, kept.length > 0 ? Buffer.concat(kept) : undefined);
    },
  });
}

/** Forwards chunks in order, after `share` of the round trip. A missing chunk marks the end of the stream. */
function delay(from: Readable, to: Writable, share: number): void {
  const waiting: { dueAt: number; chunk: Buffer | undefined }[] = [];
  const flush = (): void => {
    const now = performance.now();
    while (waiting.length > 0 && waiting[0].dueAt <= now) {
      const { chunk } = waiting.shift()!;
      if (chunk === undefined) to.end();
      else to.write(chunk);
    }
    if (waiting.length > 0) setTimeout(flush, waiting[0].dueAt - now);
  };
  const push = (chunk?: Buffer): void => {
    const ms = share * roundTripMs;
    if (waiting.push({ dueAt: performance.now() + ms, chunk }) === 1) setTimeout(flush, ms);
  };
  from.on('data', push).on('end', push);
}

if ('port' in settings) {
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: settings.port, host: '127.0.0.1', noDelay: true });
    // Only responses are delayed, because timers cannot wait for half a millisecond.
    near.pipe(far);
    delay(far, near, 1);
    near.on('error', () => far.destroy());
    far.on('error', () => near.destroy());
  });
  server.listen(0, '127.0.0.1', () => process.send!((server.address() as AddressInfo).port));
} else {
  const [one, other] = settings.commands.map(([command, ...args]) =>
    spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] }),
  );
  delay(one.stdout.pipe(lossy(0)), other.stdin, 0.5);
  delay(other.stdout.pipe(lossy(1)), one.stdin, 0.5);
}
process.on('disconnect', () => process.exit(0));
