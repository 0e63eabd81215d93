/**
 * The audit trail of a gateway. An owner publishes the requests that it has rejected. History queries go to the log
 * that reaches back furthest, because a log has no events from before its process first joined.
 */
import { createHash } from 'node:crypto';
import {
  type AuditQueries,
  type AuditTrail,
  AuditUnavailable,
  type Found,
  LOG_ID_MAX,
  NoAuditLog,
  type Query,
} from '../../audit/query.ts';
import type { Log } from '../../platform/log.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';
import type { Abilities, AuditCall, AuditResult } from './audit-calls.ts';

export interface Owners {
  living(): Iterable<{ readonly info: TermInfo }>;
  /** @throws AuditUnavailable */
  call(owner: TermInfo, call: AuditCall): Promise<AuditResult>;
}

const NO_LOG =
  'No owner offers this gateway an audit log. Start the owners with --audit, as described in docs/operating/audit.md.';
const LOG_GONE =
  'the audit log that this cursor belongs to is not available: retry, or begin without a cursor';

/** An audit log, and the address of its process. */
interface Source {
  readonly address: string;
  readonly queries: AuditQueries;
}

export class RelayedTrail implements AuditTrail, AuditQueries {
  readonly responses: AuditQueries = this;
  private readonly owners: Owners;
  private readonly own: readonly Source[];
  private readonly log: Log<'info'>;
  /** By process id: what each owner has reported last. */
  private readonly abilities = new Map<string, Abilities>();

  /** @param own this gateway's own audit log, if it has one */
  constructor(owners: Owners, own: Source | undefined, log: Log<'info'>) {
    this.owners = owners;
    this.own = own === undefined ? [] : [own];
    this.log = log;
  }

  async ask(query: Query): Promise<Found> {
    const id = query.cursor?.log;
    const sources = await this.sources();
    const chosen = id === undefined ? oldestOf(sources) : sources.find((source) => idOf(source) === id);
    if (chosen === undefined)
      throw id === undefined ? new NoAuditLog(NO_LOG) : new AuditUnavailable(LOG_GONE);
    return pageOf(chosen, query);
  }

  rejected(...rejections: Parameters<AuditTrail['rejected']>): void {
    this.ownerWithTrail()
      .then((owner) => owner && this.owners.call(owner, { kind: 'rejected', rejections }))
      .catch((error: Error) =>
        this.log.info(
          { error: error.message },
          'counts of rejected requests could not be passed to an owner',
        ),
      );
  }

  /** @throws AuditUnavailable if there may be a log that nothing is known about */
  private async sources(): Promise<Source[]> {
    const owners = this.livingOwners();
    if (owners.length + this.own.length === 0) throw new AuditUnavailable('no owner is running');
    const abilities = await Promise.all(owners.map((owner) => this.refreshAbilities(owner)));
    const relayed = owners.flatMap((owner, i) => {
      const { hasLog, oldestMs } = abilities[i];
      const ask = (query: Query): Promise<Found> => this.askOwner(owner, query);
      return hasLog ? { address: owner.address, queries: { oldestMs, ask } } : [];
    });
    return [...relayed, ...this.own];
  }

  private async askOwner(owner: TermInfo, query: Query): Promise<Found> {
    const { found, failure } = await this.owners.call(owner, { kind: 'query', query });
    if (found === undefined) throw new AuditUnavailable(failure);
    return found;
  }

  private async ownerWithTrail(): Promise<TermInfo | undefined> {
    const owners = this.livingOwners();
    if (owners.length === 0) throw new AuditUnavailable('no owner is running');
    for (const owner of owners)
      if ((this.abilities.get(owner.process) ?? (await this.refreshAbilities(owner))).hasTrail) return owner;
    return undefined;
  }

  /** Falls back on the last report, so that an unreachable owner fails only the queries that need its log. */
  private async refreshAbilities(owner: TermInfo): Promise<Abilities> {
    const known = this.abilities.get(owner.process);
    if (known?.hasLog === false) return known;
    try {
      const current = await this.owners.call(owner, { kind: 'abilities' });
      this.abilities.set(owner.process, current);
      return current;
    } catch (error) {
      if (known === undefined) throw error;
      return known;
    }
  }

  /** Sorted by address, so that all gateways break ties alike. */
  private livingOwners(): TermInfo[] {
    const living = new Map(Array.from(this.owners.living(), ({ info }) => [info.process, info]));
    for (const process of this.abilities.keys()) if (!living.has(process)) this.abilities.delete(process);
    return [...living.values()].sort((a, b) => (a.address < b.address ? -1 : 1));
  }
}

function oldestOf(sources: readonly Source[]): Source | undefined {
  const beginOf = ({ queries }: Source): number => queries.oldestMs ?? Number.MAX_VALUE;
  return sources.toSorted((a, b) => beginOf(a) - beginOf(b)).at(0);
}

/** A cursor is valid only in the log that it came from, so it gets that log's id. */
async function pageOf(source: Source, query: Query): Promise<Found> {
  const { next, ...page } = await source.queries.ask(query);
  return { ...page, next: next && { ...next, log: idOf(source) } };
}

function idOf({ address }: Source): number {
  return 1 + (createHash('sha256').update(address).digest().readUInt32BE() % LOG_ID_MAX);
}
