/** One of several driver processes. run.ts starts it. */
import { ignoreOutputErrors } from '../src/cli/exit.ts';
import { newEngine } from './engine.ts';
import type { Second } from './results/timeline.ts';
import { CHILD, type FromChild, type ToChild } from './run.ts';
import { ClaimEventWriter, sharedClockOffset } from './safety/stream.ts';
import type { LoadSettings } from './settings.ts';

/** How often a child sends its claim events. This bounds the events that the parent must buffer. */
const CLAIMS_MS = 100;

function send(message: FromChild, done = (): void => {}): void {
  process.send!(message, undefined, undefined, done);
}

async function run(settings: LoadSettings): Promise<FromChild> {
  const writer = settings.areNamesShared ? new ClaimEventWriter() : undefined;
  const onSecond = (second: Second, open: number, errors: number): void =>
    send({ type: 'second', second, open, errors });
  const engine = newEngine(settings, onSecond, writer);
  const goAt = new Promise<number>((resolve) => {
    const stop = (): void => {
      engine.stop();
      resolve(performance.now());
    };
    // Without its parent, the process still releases its locks.
    process.on('disconnect', stop);
    if (!process.connected) stop();
    process.on('message', (sent) => {
      const message = sent as ToChild;
      if (message.type === 'stop') stop();
      else resolve(message.atShared - sharedClockOffset());
    });
  });
  const sendClaims = (): void => {
    if (writer !== undefined) send({ type: 'claims', claims: writer.take() });
  };
  const timer = setInterval(sendClaims, CLAIMS_MS);
  const result = await engine.run({
    ready: () => {
      send({ type: 'ready' });
      return goAt;
    },
  });
  clearInterval(timer);
  sendClaims();
  return { type: 'result', result };
}

// The parent decides when to stop, even if the whole process group gets the signal.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {});
ignoreOutputErrors();
const last = await run(JSON.parse(process.env[CHILD]!) as LoadSettings).catch((error: Error): FromChild => ({
  type: 'failure',
  cause: error.message,
}));
send(last, () => process.exit(0));
