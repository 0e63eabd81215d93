/**
 * Finds the problems that only some processes can see, or that take time to show, and shares them with the others
 * (findings-exchange.ts). It adds them to those of view-problems.ts, so every process gives the same verdict.
 */
import type { Routing } from '../../cluster/routing/routing.ts';
import type { Clock } from '../../platform/clock.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import type { Log } from '../../platform/log.ts';
import { EXPIRY_WARNING_MS } from '../../platform/secrets/validity.ts';
import type { ClusterProblem, Shard } from '../../protocol/responses.ts';
import type { ProcessIdentity, TermInfo } from '../../worker/channel/messages.ts';
import { type ExchangeSettings, type Findings, FindingsExchange } from './findings-exchange.ts';
import type { HealthMonitor } from './monitor.ts';
import { CLUSTER, counted, merged, problem } from './problems.ts';
import { shardFull, ShardMembers, type ShardMembersSettings } from './shard-members.ts';

const CHECK_EVERY_MS = 500;
/** Longer than one process takes to restart. */
export const FEWER_OWNERS_MS = 120_000;
/** Longer than it takes to copy a keys file to every machine, or the kubelet to update a secret. */
export const KEYS_DIFFER_MS = 300_000;
const ADDRESSES_NAMED_MAX = 5;

export interface DiagnosisSettings
  extends Pick<ExchangeSettings, 'call'>, Pick<ShardMembersSettings, 'openSurvey'> {
  readonly identity: ProcessIdentity;
  readonly expectOwners: number;
  /** By number. The list may grow. */
  readonly shards: readonly ShardSettings[];
  readonly map: Pick<Routing['map'], 'living' | 'isShardDown'>;
  readonly cluster: {
    readonly hasStarted: boolean;
    shardStates(): readonly Pick<Shard, 'name' | 'state' | 'detail'>[];
    expiries(): readonly (readonly [name: string, ms: number])[];
  };
  readonly health: Pick<HealthMonitor, 'cutOff' | 'isLinkedFrom'> & {
    readonly lost: Pick<HealthMonitor['lost'], 'list'>;
  };
  readonly clock: Clock;
  readonly log: Log<'info' | 'warn'>;
  /** The shards that accept only deletions. */
  fullShards(): readonly string[];
  /** The digest of the keys file, if there is one. */
  keys(): string | undefined;
  /** The ids in that file which the cluster has revoked. */
  revokedInFile(): readonly string[];
}

export class Diagnosis {
  private readonly settings: DiagnosisSettings;
  private readonly members: ShardMembers;
  private readonly exchange: FindingsExchange;
  private isLeaving = false;
  /** Infinity once closed. */
  private checkedAt = -Infinity;
  /** Since when each condition has held without a break. Infinity while it doesn't. */
  private fewerOwnersSince = Infinity;
  /** It is `Infinity` exactly when the last sweep found the same keys in all files. */
  private keysDifferSince = Infinity;

  constructor(settings: DiagnosisSettings) {
    this.settings = settings;
    this.members = new ShardMembers({ ...settings, address: settings.identity.address });
    this.exchange = new FindingsExchange({ ...settings, owners: () => this.owners() });
  }

  /** Failed surveys and reports since the start. */
  get errors(): number {
    return this.exchange.errors + this.members.errors;
  }

  /** Call this several times per second. */
  sweep(now: number, { isLeaving }: { readonly isLeaving: boolean }): void {
    const { cluster, map, shards, identity } = this.settings;
    this.isLeaving = isLeaving;
    if (now - this.checkedAt < CHECK_EVERY_MS || !cluster.hasStarted) return;
    this.checkedAt = now;
    const own = [...map.living()].filter(({ info, slots }) => info.process === identity.id && slots > 0);
    this.members.update(isLeaving ? [] : [...new Set(own.map(({ shard }) => shards[shard]))]);
    const others = this.exchange.others();
    this.timeFewerOwners(now, others);
    this.keysDifferSince = this.keyGroups(others).length > 1 ? Math.min(now, this.keysDifferSince) : Infinity;
    this.exchange.update(this.findings());
  }

  /** Handles a call from another process. Returns undefined unless it reports findings. */
  serve(call: string): string | undefined {
    return this.exchange.serve(call, () => this.findings());
  }

  close(): void {
    this.checkedAt = Infinity;
    this.members.update([]);
  }

  /** Those of this process first. They may have duplicates. */
  problems(): ClusterProblem[] {
    const others = this.exchange.others();
    return [...this.ownProblems(), ...this.ofKeys(others), ...others.flatMap(({ problems }) => problems)];
  }

  /** Returns a function that gives the state of a gateway by its id. */
  gatewayStates(): (process: string) => string {
    const { identity, health } = this.settings;
    const reported = new Map(this.exchange.others().map(({ process, state }) => [process, state]));
    return (process) => {
      if (process === identity.id) return this.state;
      // Gateways have links only to owners.
      if (!identity.isGateway && !health.isLinkedFrom(process)) return 'unreachable';
      return reported.get(process) ?? 'unknown';
    };
  }

  private get state(): string {
    if (this.isLeaving) return 'leaving';
    return this.settings.health.cutOff === undefined ? 'serving' : 'cut_off';
  }

  private findings(): Findings {
    const { id: process, address, isGateway = false } = this.settings.identity;
    // The others count the owners themselves, but one that has just started can't know for how long some were missing.
    const problems = this.ownProblems().filter(
      (one) => one.code !== 'too_few_owners' || one.severity === 'bad',
    );
    return {
      process,
      address,
      isGateway,
      state: this.state,
      keys: this.settings.keys(),
      problems: merged(problems),
    };
  }

  private ownProblems(): ClusterProblem[] {
    const { identity, health, cluster, clock } = this.settings;
    const { address } = identity;
    const found = [...this.ofShards(), ...this.members.problems(), ...this.ofOwnerCount()];
    if (health.cutOff !== undefined) {
      const message = `The process at ${address} is cut off, so what it reports may be outdated: ${health.cutOff.reason}. Run holdfast doctor there.`;
      found.push(problem('cut_off', address, message));
    }
    // A notice, because some certificates are renewed every few days.
    for (const [name, ms] of cluster.expiries()) {
      if (ms >= clock.wallMs() + EXPIRY_WARNING_MS) continue;
      const message = `The certificate "${name}" of ${address} is valid until ${new Date(ms).toISOString()}. Renew it.`;
      found.push(problem('certificate_expiring', `${address} ${name}`, message));
    }
    const [id, ...others] = this.settings.revokedInFile();
    if (id !== undefined) {
      const more = others.length > 0 ? `, and ${others.length} more` : '';
      const message = `The keys file of ${address} still has the revoked key ${id}${more}. Delete it there: holdfast keys revoke ${id} --file FILE`;
      found.push(problem('revoked_key_in_file', address, message));
    }
    return found;
  }

  private ofShards(): ClusterProblem[] {
    const { identity, cluster } = this.settings;
    const states = cluster.shardStates().flatMap(({ name, state, detail = 'no cause is known' }) => {
      const from = `from ${identity.address}: ${detail}`;
      if (state === 'down') {
        const message = `Shard ${name} can't be used ${from}. Its locks are kept, but cannot be acquired, renewed or released. Run holdfast doctor there.`;
        return problem('shard_down', name, message);
      }
      if (state === 'degraded')
        return problem(
          'shard_degraded',
          name,
          `Some workers can't use shard ${name} ${from}. Run holdfast doctor there.`,
        );
      const message = `Shard ${name} has not responded to ${identity.address} yet. Check again in a few seconds.`;
      return state === 'unknown' ? problem('shard_unknown', name, message) : [];
    });
    return [...states, ...this.settings.fullShards().map(shardFull)];
  }

  /** A shard that is down keeps listing the processes that have ended since. */
  private owners(): TermInfo[] {
    const { map } = this.settings;
    return [...map.living()].filter(({ shard }) => !map.isShardDown[shard]).map(({ info }) => info);
  }

  /** Undefined unless all shards respond, because an owner may have terms in only some. */
  private countOwners(): number | undefined {
    if (this.settings.cluster.shardStates().some(({ state }) => state !== 'up')) return undefined;
    // After a fast restart, an address has two processes until the lease ends.
    return new Set(this.owners().map(({ address }) => address)).size;
  }

  private timeFewerOwners(now: number, others: readonly Findings[]): void {
    const count = this.countOwners();
    if (count === undefined) return;
    const isOld = others.some(({ problems }) => problems.some(({ code }) => code === 'too_few_owners'));
    const since = Math.min(this.fewerOwnersSince, isOld ? now - FEWER_OWNERS_MS : now);
    this.fewerOwnersSince = count < this.settings.expectOwners ? since : Infinity;
  }

  private ofOwnerCount(): ClusterProblem[] {
    const { expectOwners, health, clock } = this.settings;
    const count = this.countOwners();
    if (count === undefined || count >= expectOwners) return [];
    const lost = health.lost.list().map(({ address }) => address);
    const fact = `The cluster has ${counted(count, 'slot owner')} instead of ${expectOwners}${lost.length > 0 ? `, without ${listed(lost)}` : ''}.`;
    if (clock.now() - this.fewerOwnersSince >= FEWER_OWNERS_MS)
      return [problem('too_few_owners', CLUSTER, `${fact} Start the others, or lower --expect-owners.`)];
    const message = `${fact} Unless one is restarting, start the others.`;
    return [{ ...problem('too_few_owners', CLUSTER, message), severity: 'notice' }];
  }

  /** The addresses of the processes with the same keys file, the largest group first. */
  private keyGroups(others: readonly Findings[]): string[][] {
    const all = [{ address: this.settings.identity.address, keys: this.settings.keys() }, ...others];
    const groups = Map.groupBy(
      all.filter(({ keys }) => keys !== undefined),
      ({ keys }) => keys,
    );
    return Array.from(groups.values(), (group) => group.map(({ address }) => address).sort()).sort(
      (a, b) => b.length - a.length || (a[0] < b[0] ? -1 : 1),
    );
  }

  private ofKeys(others: readonly Findings[]): ClusterProblem[] {
    const [most, ...rest] = this.keyGroups(others);
    if (rest.length === 0 || this.settings.clock.now() - this.keysDifferSince < KEYS_DIFFER_MS) return [];
    const message = `The keys file of ${listed(rest.flat())} differs from that of ${listed(most)}, so a key may work on only some processes. Give all of them the same file.`;
    return [problem('keys_differ', CLUSTER, message)];
  }
}

function listed(addresses: readonly string[]): string {
  const more = addresses.length - ADDRESSES_NAMED_MAX;
  return addresses.slice(0, ADDRESSES_NAMED_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '');
}
