/**
 * Whether a stage of the audit trail works. A stage has steps that fail and recover independently, such as reading
 * each shard and delivering. It is stuck while the last attempt of any step has failed.
 */

export type Report = (
  level: 'info' | 'warn' | 'error',
  message: string,
  fields: Record<string, unknown>,
) => void;

/**
 * `log` is the audit log, and `backlog` the trimming of the shards. The other stages are the Kafka topics for
 * events, signed heads and rejections.
 */
export type StageName = 'log' | 'backlog' | 'kafka' | 'heads' | 'refusals';

export interface StageUpdate {
  readonly stage: StageName;
  readonly isStuck: boolean;
  /** The update comes from a failed attempt. */
  readonly isError: boolean;
}

export class Stage {
  readonly report: Report;
  /** Announces that all events from before this wall-clock time have been delivered. */
  readonly reached: (wallMs: number) => void;
  private readonly name: StageName;
  private readonly onUpdate: (update: StageUpdate) => void;
  /** The last error of each failing step. */
  private readonly causes = new Map<string, string>();
  private readonly stuckParts = new Set<Stage>();
  private hasUpdated = false;
  private isClosed = false;

  constructor(
    name: StageName,
    report: Report,
    onUpdate: (update: StageUpdate) => void,
    reached: (wallMs: number) => void = () => {},
  ) {
    this.reached = reached;
    this.name = name;
    this.report = report;
    this.onUpdate = onUpdate;
  }

  /**
   * Returns a stage with steps of its own, which keep this one stuck until they succeed or it is closed.
   *
   * @param fields added to the part's log lines
   */
  openPart(fields: Record<string, unknown>, reached?: (wallMs: number) => void): Stage {
    const report: Report = (level, message, more) => this.report(level, message, { ...fields, ...more });
    const onUpdate = ({ isStuck, isError }: StageUpdate): void => {
      if (isStuck) this.stuckParts.add(part);
      else this.stuckParts.delete(part);
      this.update(isError);
    };
    const part = new Stage(this.name, report, onUpdate, reached);
    return part;
  }

  /** Ends a part. Work that is still in flight no longer matters, so its failures are ignored. */
  close(): void {
    this.isClosed = true;
    this.reset();
  }

  /** Runs a step and records its outcome. Returns false if it failed. */
  async attempt(step: string, message: string, run: () => Promise<unknown>): Promise<boolean> {
    try {
      await run();
    } catch (error) {
      this.failed(step, message, error);
      return false;
    }
    this.succeeded(step);
    return true;
  }

  /** Logs `message`, unless the step failed for the same cause last time. */
  failed(step: string, message: string, error: unknown): void {
    if (this.isClosed) return;
    const cause = (error as Error).message;
    if (this.causes.get(step) !== cause) this.report('warn', message, { to: this.name, step, err: error });
    this.causes.set(step, cause);
    this.update(true);
  }

  succeeded(step: string): void {
    const hadFailed = this.causes.delete(step);
    if (hadFailed && this.causes.size === 0)
      this.report('info', 'the audit trail is delivered again', { to: this.name });
    // The first update ends the stuck state that an earlier thread may have left behind.
    if (hadFailed || !this.hasUpdated) this.update(false);
  }

  /** Clears all failures, for when another process has taken over this stage. */
  reset(): void {
    if (this.causes.size === 0 && this.hasUpdated) return;
    this.causes.clear();
    this.update(false);
  }

  private update(isError: boolean): void {
    this.hasUpdated = true;
    this.onUpdate({ stage: this.name, isStuck: this.causes.size + this.stuckParts.size > 0, isError });
  }
}
