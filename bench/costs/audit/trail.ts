/** Measures the audit log's CPU time per event. Reading from the shards is excluded. */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Chain } from '../../../src/audit/chain.ts';
import { AuditLog } from '../../../src/audit/log/log.ts';
import { ByteWriter } from '../../../src/lock/journal/codec.ts';
import { TRAIL_VERSION, TrailKind, TrailMore } from '../../../src/lock/journal/trail.ts';
import { compare } from '../../runner/interleave.ts';
import { number, runScenario, scenarioCommand } from '../../runner/scenario.ts';

const command = scenarioCommand('trail')
  .argument('[seconds]', 'seconds of events, of which the first three are not measured', number, 12)
  .option('--runs <n>', 'number of runs', number, 1)
  .parse();
const [rounds] = command.processedArgs as [number];
const SLOTS = 4_096;
const NAMES = 65_536;
const EVENTS_PER_SECOND = 66_667;
const EVENTS_PER_ENTRY = 96;
const ENTRIES_AT_ONCE = 64;
const SECONDS_PER_GROUP = 3;
const IDENTITY = { cluster: '0123456789abcdef', secret: '00ff' };

const numbers = new Float64Array(SLOTS);
const fences = new Float64Array(NAMES);
let count = 0;

/** Acquires of 48 locks, and their releases, as a worker writes them. */
function nextEntry(): Uint8Array {
  const out = new ByteWriter(new Uint8Array(8_192), 0);
  const now = Date.now();
  out.u8(TRAIL_VERSION);
  out.u32(now);
  out.u32(now / 2 ** 32);
  out.u32(5_000);
  for (let i = 0; i < EVENTS_PER_ENTRY; i++, count++) {
    const half = EVENTS_PER_ENTRY / 2;
    const name = (Math.floor(count / EVENTS_PER_ENTRY) * half + (i % half)) % NAMES;
    const slot = (name * 2_654_435_761) % SLOTS;
    const sequence = ++numbers[slot];
    const isEnd = i >= half;
    if (!isEnd) fences[name] = sequence;
    out.u8(isEnd ? TrailKind.released : TrailKind.granted);
    out.varint(slot);
    out.varint(sequence);
    out.u8(TrailMore.address);
    out.varint(sequence - fences[name]);
    out.varint(isEnd ? 4_998 : 30_000);
    const key = Buffer.from(`order-${String(name).padStart(8, '0')}`);
    out.varint(key.length);
    out.u8(4);
    out.copy(key, 0, key.length);
    out.copy(Uint8Array.of(127, 0, 0, 1), 0, 4);
  }
  return out.bytes.slice(0, out.at);
}

type Deliver = (entries: readonly Uint8Array[], chain: Chain) => void;

/** Returns the CPU time of an event, in µs. `end` is called after each second's events. */
async function measure(
  deliver: Deliver,
  end: (round: number, chain: Chain) => Promise<void>,
): Promise<number> {
  const chain = new Chain(IDENTITY, new Map());
  // As after the first jump of each slot's counter, which gives events numbers of 16 digits.
  for (let slot = 0; slot < SLOTS; slot++) numbers[slot] = (Date.now() + slot) * 1_000;
  count = 0;
  let us = 0;
  let events = 0;
  for (let round = 1; round <= rounds; round++) {
    const entries = Array.from({ length: Math.ceil(EVENTS_PER_SECOND / EVENTS_PER_ENTRY) }, nextEntry);
    const from = process.cpuUsage();
    for (let at = 0; at < entries.length; at += ENTRIES_AT_ONCE) {
      deliver(entries.slice(at, at + ENTRIES_AT_ONCE), chain);
    }
    await end(round, chain);
    const { user, system } = process.cpuUsage(from);
    // The first rounds run in the interpreter.
    if (round <= SECONDS_PER_GROUP) continue;
    us += user + system;
    events += entries.length * EVENTS_PER_ENTRY;
  }
  return us / events;
}

async function ofLog(folder: string): Promise<number> {
  await mkdir(folder);
  const log = AuditLog.open(folder, IDENTITY.cluster, { days: 30, bytesMax: 2 ** 30 });
  const us = await measure(
    (entries, chain) => {
      for (const entry of entries) chain.stream('s0', entry, log);
    },
    async (round, chain) => {
      if (round % SECONDS_PER_GROUP === 0 || log.isBufferFull)
        await log.write({ heads: chain.takeChanged(), positions: { s0: round } }, Date.now());
    },
  );
  await log.close();
  await rm(folder, { recursive: true });
  return us;
}

await runScenario(command, async ({ folder }) => ({
  rows: await compare(['log'], command.opts<{ runs: number }>().runs, async () => ({
    cpuUsPerEvent: await ofLog(join(folder, 'log')),
  })),
}));
