/**
 * Watches the members of the replicated shards in which this process owns slots. A shard of three keeps working
 * without one of them, so nothing else shows that the next failure will stop it.
 */
import type { Clock } from '../../platform/clock.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { Log } from '../../platform/log.ts';
import type { MemberStates, MemberSurvey } from '../../platform/member-survey.ts';
import type { ClusterProblem } from '../../protocol/responses.ts';
import { problem } from './problems.ts';

export const SURVEY_EVERY_MS = 10_000;
/** After a finding: a failure counts once it is seen twice in a row, and a repair should show at once. */
export const RESURVEY_MS = 1_000;

const ALL_WELL: MemberStates = { down: new Map(), alarms: [] };

interface Watched {
  /** Undefined until it could be opened, and for good if the shard has no members. */
  survey: MemberSurvey | undefined;
  /** Infinity while a survey runs. */
  dueAt: number;
  latest: MemberStates;
  /** The part of `latest.down` that the survey before it has found too. */
  down: ReadonlyMap<string, string>;
  isFailing: boolean;
}

export interface ShardMembersSettings {
  readonly address: string;
  readonly clock: Clock;
  readonly log: Log<'info' | 'warn'>;
  /** Returns undefined for a shard without members. */
  openSurvey(shard: ShardSettings): MemberSurvey | undefined;
}

export class ShardMembers {
  /** Surveys that could not be made, since the start. */
  errors = 0;
  private readonly settings: ShardMembersSettings;
  /** By name, exactly the shards of the last `update`. */
  private readonly watched = new Map<string, Watched>();

  constructor(settings: ShardMembersSettings) {
    this.settings = settings;
  }

  /** Starts the surveys that are due, and forgets all other shards. */
  update(shards: readonly ShardSettings[]): void {
    for (const [name, { survey }] of this.watched) {
      if (shards.some((shard) => shard.name === name)) continue;
      survey?.close();
      this.watched.delete(name);
    }
    for (const shard of shards) {
      const fresh = {
        survey: undefined,
        dueAt: -Infinity,
        latest: ALL_WELL,
        down: new Map(),
        isFailing: false,
      };
      const watched = this.watched.getOrInsert(shard.name, fresh);
      if (this.settings.clock.now() >= watched.dueAt) void this.ask(shard, watched);
    }
  }

  problems(): ClusterProblem[] {
    return [...this.watched].flatMap(([shard, { down, latest }]) => [
      ...Array.from(down, ([member, cause]) => {
        const message = `The etcd member ${member} of shard ${shard} is down, as seen from ${this.settings.address}: ${cause}. Restart or replace it before another failure stops the shard.`;
        return problem('member_down', `${shard} ${member}`, message);
      }),
      ...latest.alarms.map((alarm) => {
        if (alarm === 'NOSPACE') return shardFull(shard);
        const message = `etcd has raised the alarm ${alarm} in shard ${shard}. Run holdfast doctor, which names the member to replace.`;
        return problem('shard_alarm', shard, message);
      }),
    ]);
  }

  private async ask(shard: ShardSettings, watched: Watched): Promise<void> {
    const { clock, log } = this.settings;
    watched.dueAt = Infinity;
    let states = ALL_WELL;
    try {
      watched.survey ??= this.settings.openSurvey(shard);
      states = (await watched.survey?.ask()) ?? ALL_WELL;
      watched.isFailing = false;
    } catch (err) {
      if (!watched.isFailing) log.warn({ shard: shard.name, err }, "the state of etcd's members is unknown");
      watched.isFailing = true;
      this.errors++;
    }
    if (this.watched.get(shard.name) === watched) this.record(shard.name, watched, states);
    watched.dueAt =
      clock.now() + (states.down.size + states.alarms.length > 0 ? RESURVEY_MS : SURVEY_EVERY_MS);
  }

  private record(shard: string, watched: Watched, states: MemberStates): void {
    const { log } = this.settings;
    const down = new Map([...states.down].filter(([member]) => watched.latest.down.has(member)));
    for (const [member, cause] of down)
      if (!watched.down.has(member)) log.warn({ shard, member }, `a member of etcd is down: ${cause}`);
    watched.down = down;
    watched.latest = states;
  }
}

export function shardFull(shard: string): ClusterProblem {
  const message = `Shard ${shard} is full and accepts only deletions. Free disk space, or for etcd run holdfast shards defrag.`;
  return problem('shard_full', shard, message);
}
