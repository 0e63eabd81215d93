/**
 * Creates and revokes the cluster's API keys during the faults. A change whose response names nothing as missing must
 * hold at once in every process that had a term throughout. In the end, it must hold in all.
 */
import type { KeyRejection } from '../../../src/cluster/admin/keys/operator.ts';
import type { KeyChange } from '../../../src/protocol/responses.ts';
import { decodeTermRecord, TERM_PREFIX } from '../../../src/storage/slots/records.ts';
import { prefixEnd } from '../../../src/storage/store.ts';
import type { Random } from '../../../harness/random.ts';
import type { Cluster } from '../cluster.ts';
import type { SimProcess } from '../process.ts';
import { AUTHOR, FILE_KEY, keyWith } from './followed-keys.ts';

const CHANGE_EVERY_MS = 1_500;
/** Several polls of each process, on stores that work again. */
const AGREED_MS = 10_000;
const STEP_MS = 500;

export class KeyAdmin {
  private readonly cluster: Cluster;
  private readonly random: Random;
  /** The ids that were sent with a creation or a revocation, whatever came of it. */
  private readonly known = [FILE_KEY];
  private readonly revoking = new Set<string>();
  /** The changes that were confirmed with nothing missing. */
  private readonly complete: { readonly id: string; readonly isValid: boolean }[] = [];

  constructor(cluster: Cluster, random: Random) {
    this.cluster = cluster;
    this.random = random;
  }

  start(until: number): void {
    const { cluster, random } = this;
    cluster.scheduler.after(random.delay(CHANGE_EVERY_MS), 'an admin changes a key', () => {
      if (cluster.scheduler.now >= until) return;
      cluster.inFront(random, (process) => void (process.keys!.hasStarted && this.changeAt(process)));
      this.start(until);
    });
  }

  /** Call this after the faults. @param run lets virtual time pass */
  async check(run: (ms: number) => Promise<void>): Promise<void> {
    const { cluster } = this;
    const records = () => new Set(cluster.processes.map(({ keys }) => JSON.stringify(keys!.follower.record)));
    for (let ms = 0; ms < AGREED_MS && records().size > 1; ms += STEP_MS) await run(STEP_MS);
    if (records().size > 1)
      cluster.violate('liveness', `the stored keys differ: ${[...records()].join(' ')}`);
    // The store that lost its data may have had the only copy.
    if (!cluster.hasAllData && cluster.listedStores.length === 1) return;
    for (const { id, isValid } of this.complete) this.expectAt(cluster.processes, id, isValid);
  }

  private async changeAt({ front }: SimProcess): Promise<void> {
    const { cluster, random, known } = this;
    const operator = front.core.settings.keys!.operations;
    const isValid = random.chance(0.6);
    const id = isValid ? `key${known.length}` : random.pick(known);
    if (isValid) known.push(id);
    else this.revoking.add(id);
    const before = this.terms();
    const result: KeyChange | KeyRejection = await (isValid
      ? operator.create(keyWith(id))
      : operator.revoke(id, AUTHOR));
    cluster.scheduler.note(`${isValid ? 'created' : 'revoked'} ${JSON.stringify(result)}`);
    if ('code' in result || result.missingShards.length + result.missingProcesses.length > 0) return;
    this.complete.push({ id, isValid });
    const stayed = [...this.terms()].filter(([key]) => before.has(key)).map(([, process]) => process);
    // A simulated process begins its terms without waiting for the keys.
    const serving = cluster.processes.filter((one) => one.keys!.hasStarted && stayed.includes(one.id));
    this.expectAt(serving, id, isValid);
  }

  private expectAt(processes: readonly SimProcess[], id: string, isValid: boolean): void {
    if (isValid && this.revoking.has(id)) return;
    for (const process of processes.filter(({ keys }) => keys!.accepts(id) !== isValid))
      this.cluster.violate(
        'access',
        `${process.id} ${isValid ? 'rejects the new' : 'accepts the revoked'} key ${id}`,
      );
  }

  /** The process of each living term, by the term's key. */
  private terms(): Map<string, string> {
    const entries = this.cluster.listedStores.flatMap(
      (store) => store.range(TERM_PREFIX, prefixEnd(TERM_PREFIX), Infinity, false).entries,
    );
    return new Map(entries.map(({ key, value }) => [key, decodeTermRecord(value).process]));
  }
}
