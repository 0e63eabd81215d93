/**
 * Signed heads in S3. A sink copies them there from Kafka, and `holdfast audit verify` checks the events in
 * PostgreSQL against them.
 */
import { addAbortSignal, type Readable } from 'node:stream';
import { stringDeserializers } from '@platformatic/kafka';
import type { KafkaSettings } from '../../../platform/config/kafka.ts';
import { LIMITS } from '../../../platform/limits.ts';
import type { AuditEvent } from '../../event.ts';
import { HEADS_TOPIC, readSignedHeads, type SignedHead, type SignedHeads } from '../../signed-heads.ts';
import type { Report } from '../../stage.ts';
import { SlotVerifier } from '../../verify.ts';
import { Member, readTopic } from '../consumer.ts';
import type { Database } from '../postgres/database.ts';
import { DAY_MS, dayOf, oldestDay } from '../postgres/days.ts';
import type { Objects } from './objects.ts';
import { eventsOfCluster, type StoredEvent } from '../postgres/queries.ts';
import type { SinkRun } from '../retries.ts';

/** An event is signed within about a minute. One that is this far outside the signatures should have had one. */
const UNSIGNED_SLACK_MS = 600_000;

export const GROUP = 'holdfast-audit-heads';

/** Runs until the sink stops, and then resolves or throws an AbortError. */
export async function archiveHeads(kafka: KafkaSettings, objects: Objects, run: SinkRun): Promise<void> {
  await readTopic<string>(
    kafka,
    {
      stage: 'archiving signed heads',
      topic: HEADS_TOPIC,
      group: GROUP,
      newConsumer: (options) => new Member<string>({ ...options, deserializers: stringDeserializers }),
      read: async ({ stream, onProgress }) => {
        addAbortSignal<Readable>(run.stop, stream);
        for await (const message of stream) {
          await archive(objects, message.value, run.report);
          await message.commit();
          onProgress();
        }
      },
    },
    run,
  );
}

async function archive(objects: Objects, text: string, report: Report): Promise<void> {
  let read: SignedHeads;
  try {
    read = readSignedHeads(text);
  } catch (error) {
    return report('error', 'a message in Kafka contains no valid signed heads and was skipped', {
      err: error,
    });
  }
  await objects.put(nameOf(read), Buffer.from(text));
}

/** Names sort by time. */
function nameOf({ cluster, time }: SignedHeads): string {
  return `heads/${time.slice(0, 10)}/${time}-${encodeURIComponent(cluster)}.json`;
}

/** A cluster's first and last signed heads within the days that PostgreSQL keeps. */
export interface SignedSpan {
  readonly first: SignedHeads;
  readonly last: SignedHeads;
}

/**
 * Returns the span of each cluster. Heads so recent that the sink may not have stored their events yet are
 * ignored.
 *
 * @throws Error if signed heads were modified, or are stored under the wrong name
 */
export async function signedSpans(objects: Objects, now: number): Promise<SignedSpan[]> {
  // Allow for clock skew: events that follow a head may carry an earlier time.
  const oldest = new Date(Date.parse(oldestDay(now)) + LIMITS.headsSettleMs).toISOString();
  const newest = new Date(now - LIMITS.headsSettleMs).toISOString();
  const names = new Map<string, { first: string; last: string }>();
  for (let ago = LIMITS.archiveDays; ago >= 0; ago--) {
    const folder = `heads/${dayOf(now - ago * DAY_MS)}/`;
    for (const name of (await objects.list(folder)).toSorted()) {
      const time = name.slice(folder.length, folder.length + newest.length);
      const cluster = name.slice(folder.length + newest.length);
      if (time < oldest || time > newest) continue;
      names.set(cluster, { first: names.get(cluster)?.first ?? name, last: name });
    }
  }
  const read = async (name: string): Promise<SignedHeads> => {
    const signed = readSignedHeads(Buffer.from(await objects.get(name)).toString());
    if (name !== nameOf(signed)) throw new Error(`${name} contains heads signed at ${signed.time}`);
    return signed;
  };
  return Promise.all(
    [...names.values()].map(async ({ first, last }) => ({
      first: await read(first),
      last: await read(last),
    })),
  );
}

export interface SpanCheck {
  readonly events: number;
  /** Events of the last days that are outside the span, so that a change would go unnoticed. */
  readonly unsigned: number;
  /** One line per problem. */
  readonly problems: string[];
}

/** Verifies all events between the two ends of a span. */
export async function verifySpan(
  database: Database,
  { first, last }: SignedSpan,
  now = Date.now(),
): Promise<SpanCheck> {
  const problems = first.key === last.key ? [] : [`the heads of ${first.time} are signed with another key`];
  let events = 0;
  let unsigned = 0;
  const oldestMs = Date.parse(oldestDay(now));
  const left = new Map(last.heads);
  let current: { readonly slot: number; readonly verifier: SlotVerifier } | undefined;
  const begin = (slot: number): SlotVerifier => new SlotVerifier({ hash: first.heads.get(slot)?.hash });
  const end = (slot: number, verifier: SlotVerifier): void => {
    const checked = verifier.end(last.heads.get(slot)!.hash);
    events += checked.events;
    problems.push(...checked.problems.map((problem) => `slot ${slot}: ${problem}`));
    left.delete(slot);
  };
  // A wrong clock may have put events of the span into any day.
  for await (const row of eventsOfCluster(database, last.cluster, dayOf(0))) {
    const { slot } = row;
    const [before, until] = [first.heads.get(slot), last.heads.get(slot)];
    const isLate = until === undefined || isAfter(row, until);
    if (isLate || (before && !isAfter(row, before))) {
      const [time, dueBy] = [row.time.getTime(), isLate ? now : Date.parse(first.time)];
      if (time > oldestMs + UNSIGNED_SLACK_MS && time < dueBy - UNSIGNED_SLACK_MS) unsigned++;
      continue;
    }
    if (current?.slot !== slot) {
      if (current !== undefined) end(current.slot, current.verifier);
      current = { slot, verifier: begin(slot) };
    }
    const event = current.verifier.add(row.event);
    if (event !== undefined && !columnsMatch(row, event))
      problems.push(`slot ${slot}: the columns of ${event.id} differ from the event`);
  }
  if (current !== undefined) end(current.slot, current.verifier);
  for (const slot of [...left.keys()]) end(slot, begin(slot));
  return { events, unsigned, problems };
}

function isAfter(row: StoredEvent, head: SignedHead): boolean {
  const number = Number(row.number);
  return number > head.number || (number === head.number && row.place > head.place);
}

/** Queries select by the columns, so an event with wrong columns is effectively removed. */
function columnsMatch(row: StoredEvent, event: AuditEvent): boolean {
  return (
    row.slot === event.slot &&
    Number(row.number) === event.number &&
    row.place === event.place &&
    row.time.toISOString() === event.time &&
    row.kind === event.event &&
    row.namespace === (event.namespace || null) &&
    row.lock === (event.lock ?? '') &&
    row.principal === (event.principal || null) &&
    row.forced_by === (event.by || null)
  );
}
