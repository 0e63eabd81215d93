/**
 * The audit trail of a gateway, which reads no events and publishes none. An owner responds to its history queries,
 * and publishes the requests that it has rejected.
 */
import {
  type AuditQueries,
  type AuditTrail,
  AuditUnavailable,
  type Found,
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
  'No owner offers this gateway an audit log. Start the owners with --audit, or this gateway if their version ' +
  'has no gateways, as described in docs/operating/audit.md.';

export class RelayedTrail implements AuditTrail, AuditQueries {
  readonly responses: AuditQueries;
  private readonly owners: Owners;
  private readonly log: Log<'info'>;
  /** By process id. */
  private readonly abilities = new Map<string, Abilities>();

  /** @param ownLog this gateway's own audit log, if it has one */
  constructor(owners: Owners, ownLog: AuditQueries | undefined, log: Log<'info'>) {
    this.owners = owners;
    this.responses = ownLog ?? this;
    this.log = log;
  }

  async ask(query: Query): Promise<Found> {
    const owner = await this.ownerThat('hasLog');
    if (owner === undefined) throw new NoAuditLog(NO_LOG);
    const { found, failure } = await this.owners.call(owner, { kind: 'query', query });
    if (found === undefined) throw new AuditUnavailable(failure);
    return found;
  }

  rejected(...rejections: Parameters<AuditTrail['rejected']>): void {
    this.ownerThat('hasTrail')
      .then((owner) => owner && this.owners.call(owner, { kind: 'rejected', rejections }))
      .catch((error: Error) =>
        this.log.info(
          { error: error.message },
          'counts of rejected requests could not be passed to an owner',
        ),
      );
  }

  /**
   * Returns the first such owner by address. All gateways choose the same one, because a cursor is valid only in
   * the log that it came from.
   * @throws AuditUnavailable if there may be one that could not be asked
   */
  private async ownerThat(ability: keyof Abilities): Promise<TermInfo | undefined> {
    const { abilities, owners } = this;
    const living = new Map(Array.from(owners.living(), ({ info }) => [info.process, info]));
    for (const process of abilities.keys()) if (!living.has(process)) abilities.delete(process);
    if (living.size === 0) throw new AuditUnavailable('no owner is running');
    for (const owner of [...living.values()].sort((a, b) => (a.address < b.address ? -1 : 1))) {
      const known = abilities.get(owner.process) ?? (await owners.call(owner, { kind: 'abilities' }));
      abilities.set(owner.process, known);
      if (known[ability]) return owner;
    }
    return undefined;
  }
}
