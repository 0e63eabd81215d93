/** `npm run bench -- sink`: how many events per second `holdfast audit sink` moves from Kafka to PostgreSQL. */
import { spawn } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { chmod } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Client } from 'pg';
import type { AuditEvent } from '../../../src/audit/event.ts';
import { EventBatch } from '../../../src/audit/kafka/event-batch.ts';
import { KafkaProducer } from '../../../src/audit/kafka/producer.ts';
import { killAtExit } from '../../../src/cli/dev/servers/children.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { chained } from '../../../harness/servers/audit-events.ts';
import { startPostgres } from '../../../harness/servers/postgres.ts';
import { CoresSampler } from '../../system/cores.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';
import { startKafka } from '../../system/audit-lag.ts';

const command = scenarioCommand('sink')
  .argument('[events]', 'events that are in Kafka at the start, to measure the peak rate', number, 2_000_000)
  .argument('[seconds]', 'measured time', number, 25)
  .argument('[events/s]', 'a steady rate of further events, to see whether the sink keeps up', number, 0)
  .parse();
const [events, seconds, rate] = command.processedArgs as number[];
const WARMUP_MS = 5_000;
/** As many as a publisher sends at once. */
const CHUNK = 6_000;
const SLOTS = 4_096;

/** Odd events release the claim that the preceding event granted. */
function addEvent(batch: EventBatch, i: number): void {
  const claim = i >> 1;
  const isEnd = i % 2 === 1;
  const slot = (claim * 2_654_435_761) % SLOTS;
  const event: AuditEvent = {
    version: 1,
    id: `0123456789abcdef/${slot}/${i + 1}/0`,
    time: new Date().toISOString(),
    event: isEnd ? 'released' : 'granted',
    slot,
    number: i + 1,
    place: 0,
    lock: `order-${claim % 1_000_003}`,
    fencingToken: claim + 1,
    ...(!isEnd && { ttlMs: 30_000 }),
    principal: `service-${claim % 50}`,
    owner: `worker-${claim % 1_000}`,
    address: '10.1.2.3',
    ...(isEnd && { heldMs: 12 }),
    previous: hash('md5', String(i), 'base64url'),
  };
  const serialized = chained(event);
  batch.add({ ...serialized, json: serialized.bytes });
}

let sent = 0;
async function send(producer: KafkaProducer, upTo: number): Promise<void> {
  while (sent < upTo) {
    const count = Math.min(CHUNK, upTo - sent);
    const batch = new EventBatch();
    for (let i = 0; i < count; i++) addEvent(batch, sent + i);
    await producer.send(batch);
    sent += count;
  }
}

/** How many events the sink has sent to PostgreSQL. */
async function moved(metrics: string): Promise<number> {
  const text = await fetch(`http://${metrics}/metrics`).then((response) => response.text(), String);
  return Number(/^holdfast_sink_events_total (\d+)/m.exec(text)?.[1] ?? 0);
}

const feeding = new AbortController();
async function feed(producer: KafkaProducer): Promise<void> {
  const from = Date.now();
  const before = sent;
  while (!feeding.signal.aborted) {
    await send(producer, before + Math.floor(((Date.now() - from) / 1_000) * rate));
    await pause(20);
  }
}

await runScenario(command, async (cluster) => {
  await chmod(cluster.folder, 0o711);
  const settings = ['shared_buffers=1GB', 'max_wal_size=8GB', 'synchronous_commit=on'];
  const kafka = await startKafka(cluster);
  const postgres = cluster.stopLater(await startPostgres(cluster.folder, settings));
  const producer = new KafkaProducer({ brokers: [kafka.address], ca: undefined, login: undefined });
  await send(producer, events);

  const metrics = `127.0.0.1:${(await freePorts(1))[0]}`;
  const args = ['audit', 'sink', '--kafka', kafka.address, '--postgres', postgres.url, '--metrics', metrics];
  const sink = spawn(process.execPath, [...process.execArgv, join(ROOT, 'dist', 'cli', 'main.js'), ...args], {
    stdio: 'inherit',
  });
  killAtExit(sink);

  const fed = rate > 0 ? feed(producer) : undefined;
  while ((await moved(metrics)) === 0) await pause(100);
  await pause(WARMUP_MS);

  const pids = new Map([
    ['sink', sink.pid!],
    ['Kafka', kafka.pid!],
    ['PostgreSQL', postgres.pid!],
  ]);
  const cores = new CoresSampler(pids);
  const [started, before] = [Date.now(), await moved(metrics)];
  const lagBefore = sent - before;
  await pause(seconds * 1_000);
  const [ended, after] = [Date.now(), await moved(metrics)];
  const lag = sent - after;
  cores.stop();
  const perSecond = (after - before) / ((ended - started) / 1_000);
  const shares = Object.entries(cores.between(started, ended));
  const used = shares.map(
    ([name, share]) => `${name} ${share.toFixed(2)} (${((share * 1e6) / perSecond).toFixed(1)} µs per event)`,
  );
  process.stdout.write(`${Math.round(perSecond)} events/s for ${seconds} s  cores: ${used.join(', ')}\n`);
  if (fed !== undefined) process.stdout.write(`backlog: ${lagBefore} at first, ${lag} at the end\n`);
  else if (lag === 0) process.stdout.write('all events were moved before the end: use more events\n');

  feeding.abort();
  await fed;
  await producer.close();
  while ((await moved(metrics)) < sent) await pause(100);
  const client = new Client({ connectionString: postgres.url });
  await client.connect();
  const { rows } = await client.query<{ n: string }>('SELECT count(*) AS n FROM holdfast_audit.events');
  process.stdout.write(`PostgreSQL has ${rows[0].n} of ${sent} events\n`);
  await client.end();
  sink.kill('SIGTERM');
  await once(sink, 'exit');
  return { perSecond, cores: Object.fromEntries(shares), lagBefore, lag, sent, stored: Number(rows[0].n) };
});
