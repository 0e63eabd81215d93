/**
 * Tells each process what the others have found, such as a certificate near its end. All report to one owner, the
 * collector, which responds with the latest findings of the rest. So the shards get no writes, and gateways need no
 * links to each other. What a process doesn't report is unknown.
 */
import * as z from 'zod';
import type { Clock } from '../../platform/clock.ts';
import type { Log } from '../../platform/log.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';
import { keyOf, merged } from './problems.ts';

export const REPORT_EVERY_MS = 10_000;
/** While something is wrong, so that its repair shows at once. The collector gets at most 20 such calls per second. */
const HURRIED_MS_MIN = 500;
const HURRIED_MS_PER_PROCESS = 50;
const RETRY_MS = 2_000;
/** Findings outlast two failed reports, and a change of the collector. */
export const FINDINGS_KEPT_MS = 3 * REPORT_EVERY_MS;
/** With these, a call fits into a forward, and a response into a frame of a link. */
const REPORTED_PROBLEMS_MAX = 16;
const COLLECTED_PROBLEMS_MAX = 64;
const MESSAGE_CHARACTERS_MAX = 1_000;

/** Ignores other fields and accepts any code, so that later versions can add some. */
const findingsSchema = z.object({
  process: z.string(),
  address: z.string(),
  isGateway: z.boolean(),
  /** `serving`, `leaving` or `cut_off`. */
  state: z.string(),
  /** The digest of its keys file. */
  keys: z.string().optional(),
  /** The most serious first. */
  problems: z.array(
    z.object({
      code: z.string(),
      severity: z.enum(['bad', 'notice']),
      subject: z.string(),
      message: z.string(),
    }),
  ),
});
export type Findings = z.infer<typeof findingsSchema>;

const callSchema = z.object({ kind: z.literal('findings'), findings: findingsSchema });
const resultSchema = z.object({ others: z.array(z.object({ findings: findingsSchema, ageMs: z.number() })) });
type Result = z.infer<typeof resultSchema>;

export interface ExchangeSettings {
  readonly clock: Clock;
  readonly log: Log<'info'>;
  /** The terms of the running owners, this process's too. */
  owners(): readonly TermInfo[];
  call(owner: TermInfo, call: z.infer<typeof callSchema>): Promise<object>;
}

export class FindingsExchange {
  /** Failed reports since the start. */
  errors = 0;
  private readonly settings: ExchangeSettings;
  /** By process, never this one. `at` is when the collector got them, on this process's clock. */
  private readonly known = new Map<string, { readonly findings: Findings; readonly at: number }>();
  /** What was sent last, without the messages, whose details may change all the time. `at` is Infinity during a call. */
  private sent = { summary: '', at: -Infinity };
  /** True from a failed exchange until the next that succeeds, so an outage is logged once. */
  private isFailing = false;

  constructor(settings: ExchangeSettings) {
    this.settings = settings;
  }

  /** Only those of running processes, except that a gateway's outlast it for FINDINGS_KEPT_MS. */
  others(): Findings[] {
    const now = this.settings.clock.now();
    const owners = new Set(this.settings.owners().map(({ process }) => process));
    for (const [process, { findings, at }] of this.known)
      if (now - at > FINDINGS_KEPT_MS || !(findings.isGateway || owners.has(process)))
        this.known.delete(process);
    return Array.from(this.known.values(), ({ findings }) => findings);
  }

  /** Sends this process's findings if they or the collector have changed, or if it is time to. */
  update(own: Findings): void {
    const others = this.others();
    const collector = this.collector();
    const sinceMs = this.settings.clock.now() - this.sent.at;
    if (collector === undefined || collector.process === own.process || sinceMs < 0) return;
    const summary = JSON.stringify([collector.process, own.state, own.keys, own.problems.map(keyOf)]);
    const isHurried = others.some(({ problems }) => problems.some(({ severity }) => severity === 'bad'));
    const hurriedMs = Math.max(HURRIED_MS_MIN, others.length * HURRIED_MS_PER_PROCESS);
    const isDue = sinceMs >= Math.min(REPORT_EVERY_MS, isHurried ? hurriedMs : Infinity);
    if (isDue || summary !== this.sent.summary) void this.send(collector, own, summary);
  }

  /** The collector's end of a call, in JSON. Returns undefined for any other call. */
  serve(json: string, own: () => Findings): string | undefined {
    let findings: Findings;
    try {
      ({ findings } = callSchema.parse(JSON.parse(json)));
    } catch {
      // The handler of the other calls reports malformed ones.
      return undefined;
    }
    const now = this.settings.clock.now();
    this.known.set(findings.process, { findings, at: now });
    const others = [{ findings: shortened(own()), at: now }, ...this.known.values()].filter(
      (one) => one.findings !== findings,
    );
    const kept = new Set(
      merged(others.flatMap((one) => one.findings.problems)).slice(0, COLLECTED_PROBLEMS_MAX),
    );
    return JSON.stringify({
      others: others.map(({ findings: one, at }) => ({
        findings: { ...one, problems: one.problems.filter((found) => kept.has(found)) },
        ageMs: Math.round(now - at),
      })),
    } satisfies Result);
  }

  /** The owner with the first address, among those that will stay. */
  private collector(): TermInfo | undefined {
    return this.settings
      .owners()
      .filter(({ state }) => state === 'serving')
      .sort((a, b) => (`${a.address} ${a.process}` < `${b.address} ${b.process}` ? -1 : 1))[0];
  }

  private async send(collector: TermInfo, own: Findings, summary: string): Promise<void> {
    const { clock, log } = this.settings;
    this.sent = { summary, at: Infinity };
    try {
      const result = await this.settings.call(collector, { kind: 'findings', findings: shortened(own) });
      this.receive(resultSchema.parse(result));
      this.isFailing = false;
      this.sent = { summary, at: clock.now() };
    } catch (error) {
      const fields = { error: (error as Error).message };
      if (!this.isFailing)
        log.info(fields, 'the problems of other processes are unknown until an owner responds');
      this.isFailing = true;
      this.errors++;
      this.sent = { summary, at: clock.now() - REPORT_EVERY_MS + RETRY_MS };
    }
  }

  private receive({ others }: Result): void {
    const now = this.settings.clock.now();
    for (const { findings, ageMs } of others) this.known.set(findings.process, { findings, at: now - ageMs });
  }
}

function shortened(findings: Findings): Findings {
  const problems = findings.problems
    .slice(0, REPORTED_PROBLEMS_MAX)
    .map((one) => ({ ...one, message: one.message.slice(0, MESSAGE_CHARACTERS_MAX) }));
  return { ...findings, problems };
}
