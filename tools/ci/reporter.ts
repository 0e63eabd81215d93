/**
 * A vitest reporter that records each file's results for run-stage.ts, and ends a run that hangs. Vitest's own
 * time limits can't end an endless loop, or a file that hangs while it loads.
 */
import { appendFileSync } from 'node:fs';
import { relative } from 'node:path';
import type { ReportedHookContext, Reporter, TestCase, TestModule } from 'vitest/node';

export interface Counts {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

export interface FileResult extends Counts {
  readonly path: string;
  readonly ms: number;
  /** For each error: the test's name, the first line of the message, and the line of the file. */
  readonly errors?: readonly string[];
}

interface Running {
  readonly startedAt: number;
  /** The longest time limit of the file's hooks, and of its tests that have started. */
  limitMs: number;
  timer?: NodeJS.Timeout;
}

export default class StageReporter implements Reporter {
  /** By the id of the module, because vitest replaces the object once the file has loaded. */
  private readonly running = new Map<string, Running>();

  onTestModuleQueued(module: TestModule): void {
    this.running.set(module.id, { startedAt: performance.now(), limitMs: module.project.config.hookTimeout });
    this.watch(module);
  }

  onTestCaseReady({ module, options }: TestCase): void {
    this.watch(module, options.timeout);
  }

  onTestCaseResult({ module }: TestCase): void {
    this.watch(module);
  }

  onHookStart({ entity }: ReportedHookContext): void {
    this.watch(entity.type === 'module' ? entity : entity.module);
  }

  onTestModuleEnd(module: TestModule): void {
    this.record(module, module.state() === 'failed');
  }

  private watch(module: TestModule, limitMs = 0): void {
    const running = this.running.get(module.id);
    if (running === undefined) return;
    running.limitMs = Math.max(running.limitMs, limitMs);
    clearTimeout(running.timer);
    // The margin lets vitest's own limit act first, because it names the test and continues the run.
    running.timer = setTimeout(() => this.endRun(module), 1.2 * running.limitMs).unref();
  }

  private endRun(module: TestModule): void {
    process.stderr.write(`\n${module.moduleId} hangs: it has reported nothing within its time limit\n`);
    this.record(module, true);
    process.exit(1);
  }

  private record(module: TestModule, hasFailed: boolean): void {
    const { startedAt, timer } = this.running.get(module.id)!;
    clearTimeout(timer);
    this.running.delete(module.id);
    const states = [...module.children.allTests()].map((test) => test.result().state);
    const count = (...wanted: string[]): number => states.filter((state) => wanted.includes(state)).length;
    const result: FileResult = {
      path: relative(process.cwd(), module.moduleId),
      ms: performance.now() - startedAt,
      passed: count('passed'),
      // A file that fails while it loads, or in a hook, has no failed test.
      failed: count('failed') || Number(hasFailed),
      skipped: count('skipped', 'pending'),
      errors: errorsOf(module),
    };
    appendFileSync(process.env['HOLDFAST_TEST_REPORT']!, `${JSON.stringify(result)}\n`);
  }
}

function errorsOf(module: TestModule): string[] {
  const sources = [
    { name: '(file)', errors: module.errors() },
    ...Array.from(module.children.allSuites(), (suite) => ({ name: suite.fullName, errors: suite.errors() })),
    ...Array.from(module.children.allTests(), (test) => ({
      name: test.fullName,
      errors: test.result().errors,
    })),
  ];
  return sources.flatMap(({ name, errors = [] }) =>
    errors.map(({ message, stacks }) => {
      const line = stacks?.find(({ file }) => file === module.moduleId)?.line;
      return `${name}: ${message.split('\n')[0]}${line === undefined ? '' : ` (line ${line})`}`;
    }),
  );
}
