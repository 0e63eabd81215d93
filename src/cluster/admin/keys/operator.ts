/**
 * Creates and revokes the cluster's API keys:
 *
 *   read the copies ──► check the change, and apply it here ──► write it to every shard ──► collect receipts
 *
 * No step needs all shards. The result names the shards and processes that may lack the change, which they get as soon
 * as they meet a copy that has it. Making the same change again only repeats the last two steps.
 */
import { sleep, within } from '../../../platform/clock.ts';
import {
  type Author,
  creationOf,
  describeLostRevocations,
  type KeyRecord,
  revocationOf,
  type StoredKey,
  whyFull,
} from '../../../platform/config/access/key-record.ts';
import type { KeyEntry } from '../../../platform/config/access/keys.ts';
import type { ErrorCode } from '../../../platform/errors.ts';
import type { KeyChange, KeyRevoked } from '../../../protocol/responses.ts';
import { causeOf } from '../../../storage/outage.ts';
import {
  mergeProcesses,
  readProcesses,
  type RunningProcess,
} from '../../../storage/slots/processes/running.ts';
import type { FollowedCopy } from './followed-copy.ts';
import { type KeyFollower, POLL_MS } from './follower.ts';
import { collectReceipts, type Receipt } from './receipts.ts';

/** How long a change waits for the shards to take it, and then for the processes. */
const STEP_MS = 5_000;
/** Each change in progress polls every shard. */
const CHANGES_MAX = 64;

export interface KeyOperatorSettings {
  readonly follower: KeyFollower;
  /** That of this process. */
  readonly address: string;
  /** Returns the entry of this process's keys file. */
  fileKey(id: string): KeyEntry | undefined;
  randomHex(bytes: number): string;
}

export interface KeyRejection {
  readonly code: ErrorCode;
  readonly detail: string;
}

const BUSY: KeyRejection = { code: 'overloaded', detail: `${CHANGES_MAX} changes of keys are in progress.` };

export class KeyOperator {
  private readonly settings: KeyOperatorSettings;
  private readonly follower: KeyFollower;
  /** How many are in progress: at most CHANGES_MAX. */
  private changes = 0;

  constructor(settings: KeyOperatorSettings) {
    this.settings = settings;
    this.follower = settings.follower;
  }

  /** Gives the shards a moment to show what another process has just written. */
  async refresh(): Promise<void> {
    await this.sync(POLL_MS);
  }

  create(key: StoredKey): Promise<KeyChange | KeyRejection> {
    return this.change(async () => {
      const { id, hash, principal, namespace, prefixes, rights, expires, createdBy: by } = key;
      const { record } = this.follower;
      const earlier = record.keys.find((one) => one.id === id);
      if (record.revoked.includes(id) || this.settings.fileKey(id) || hash !== (earlier?.hash ?? hash))
        return {
          code: 'idempotency_mismatch',
          detail: `The id ${id} belongs to another key, or was revoked.`,
        };
      const fields = { id, principal, namespace, prefixes, rights, expires, by };
      const rejection = earlier ? undefined : this.apply(creationOf(key), fields, 'an API key was created');
      return rejection ?? (await this.spread(id)).change;
    });
  }

  /** An unknown id is recorded too, because the keys file of a stopped process may have it. */
  revoke(id: string, by: Author): Promise<KeyRevoked | KeyRejection> {
    return this.change(async () => {
      const { follower } = this;
      const stored = follower.record.keys.find((one) => one.id === id);
      const { principal, namespace } = stored ?? this.settings.fileKey(id) ?? {};
      const wasRevoked = follower.record.revoked.includes(id);
      const at = new Date(follower.settings.clock.wallMs()).toISOString();
      const change = revocationOf({ id, at, by, principal, namespace });
      const rejection = wasRevoked
        ? undefined
        : this.apply(change, { id, principal, by }, 'an API key was revoked');
      if (rejection !== undefined) return rejection;
      const { change: spread, inFiles } = await this.spread(id);
      const details = follower.record.revocations.find((one) => one.id === id);
      // A revocation without details is an old one, whose key nobody remembers.
      const isKnown = inFiles.length > 0 || details === undefined || details.principal !== undefined;
      const created = follower.record.keys
        .filter(({ createdBy }) => createdBy.key === id)
        .map((key) => ({ id: key.id, principal: key.principal }));
      return { ...spread, known: isKnown, inFiles, created };
    });
  }

  /**
   * Gives a shard that went back in time the changes that it lacks. Returns a warning if no copy is certain to have
   * them: one in this process from before the restore, or one in a shard that did not go back.
   * @param isUnnoticed the other shards may have gone back too, without being halted
   */
  async repairRestored(shard: string, isUnnoticed: boolean): Promise<string | undefined> {
    await this.sync(STEP_MS);
    const { copies, record } = this.follower;
    const isCurrent = ({ name, failure, isHalted, hasGoneBack }: FollowedCopy): boolean =>
      name === shard ? hasGoneBack : !isUnnoticed && !isHalted && failure === undefined;
    return copies.some(isCurrent) ? undefined : describeLostRevocations(record);
  }

  private async change<Result>(work: () => Promise<Result | KeyRejection>): Promise<Result | KeyRejection> {
    if (this.changes >= CHANGES_MAX) return BUSY;
    this.changes++;
    try {
      await this.refresh();
      return await work();
    } finally {
      this.changes--;
    }
  }

  private apply(
    change: KeyRecord,
    fields: Record<string, unknown>,
    message: string,
  ): KeyRejection | undefined {
    const detail = whyFull(this.follower.record, change);
    if (detail !== undefined) return { code: 'too_large', detail };
    this.follower.adopt(change);
    this.follower.settings.log.info(fields, message);
    return undefined;
  }

  /** Returns the copies, each with the reason why it may lack this process's record. */
  private sync(ms: number): Promise<{ copy: FollowedCopy; failure: string | undefined }[]> {
    const { copies, settings } = this.follower;
    return Promise.all(
      copies.map(async (copy) => {
        const visit = copy.sync().then(() => copy.failure);
        return { copy, failure: await within(ms, visit, () => 'no response', settings.clock) };
      }),
    );
  }

  private async spread(id: string): Promise<{ change: KeyChange; inFiles: string[] }> {
    const { process, clock, isInFile } = this.follower.settings;
    const synced = await this.sync(STEP_MS);
    const failures = new Map(
      synced.flatMap(({ copy, failure }) => (failure ? [[copy.name, failure] as const] : [])),
    );
    const shared = synced.flatMap(({ copy, failure }) => (!failure && copy.shared ? copy : []));
    const inShards = <Result>(
      work: (copy: FollowedCopy) => Promise<Result>,
    ): Promise<(Result | undefined)[]> =>
      Promise.all(
        shared.map((copy) =>
          work(copy).catch((error: unknown) => void failures.set(copy.name, causeOf(error))),
        ),
      );
    const lists = await inShards((copy) => readProcesses(copy.shared!));
    const others = mergeProcesses(lists.filter((list) => list !== undefined)).filter(
      (one) => one.id !== process,
    );

    const receipts = new Map<string, Receipt>();
    const missing = (): RunningProcess[] => others.filter((one) => !receipts.has(one.id));
    const until = clock.now() + STEP_MS;
    const isOver = (): boolean => missing().length === 0 || clock.now() >= until;
    const survey = { nonce: this.settings.randomHex(8), id, receipts, isOver };
    if (!isOver()) await inShards((copy) => collectReceipts(copy.shared!, clock, survey));
    // The processes that wait for a halt to end have no term there, so they can only be given time.
    if (shared.some(({ isHalted }) => isHalted)) await sleep(clock, 2 * POLL_MS);

    const missingShards = Array.from(failures, ([name, detail]) => ({ name, detail }));
    const missingProcesses = missing().map(({ address, role }) => ({ address, role }));
    const inFiles = others.filter((one) => receipts.get(one.id)?.isInFile).map(({ address }) => address);
    if (isInFile(id)) inFiles.unshift(this.settings.address);
    return { change: { id, missingShards, missingProcesses }, inFiles };
  }
}
