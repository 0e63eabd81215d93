/**
 * Controls a program that plays the steps of cases.json with one client and its language's OpenTelemetry SDK.
 *
 * The program gets the server's URL and an API key as arguments. It reads one array of steps per line, and plays it
 * inside a span called `case`. After each line it writes a `Report`. An empty array only asks for a report.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { join } from 'node:path';
import split from 'split2';
import { killAtExit } from '../../../src/cli/dev/servers/children.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { buildJavaProgram, JAVA_PLAYER, QUICK_JAVA } from '../../../harness/servers/programs/java.ts';
import { LANGUAGES } from '../driver.ts';
import { DRIVERS, ENV, PYTHON, PYTHON_CLIENT, run } from '../toolchains.ts';

export interface PlayedSpan {
  readonly scope: string;
  readonly name: string;
  readonly kind: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentId: string;
  readonly isError: boolean;
  readonly attributes: Record<string, string | number>;
  /** The status message and the events, in any format. */
  readonly details: string;
}

export interface Point {
  readonly scope: string;
  readonly name: string;
  readonly unit: string;
  readonly description: string;
  readonly attributes: Record<string, string>;
  /** The value of a counter, or the count of a histogram. */
  readonly count: number;
  readonly sum?: number;
  readonly buckets?: number[];
}

export interface Report {
  /** For each call of the line that acquires: `ok`, the code of its error, or `failed`. Inner calls come first. A step with `throws` passes its error on instead. */
  readonly results: string[];
  /** These three cover the whole life of the program. */
  readonly spans: PlayedSpan[];
  readonly points: Point[];
  readonly lockTokens: string[];
}

export const API_KEY = 'a-key-that-no-span-may-have';

const GO_PLAYER = join(ROOT, 'build/clients/go-player');

const COMMANDS: Record<string, () => Promise<readonly string[]>> = {
  TypeScript: async () => [process.execPath, join(DRIVERS, 'telemetry.mjs'), 'websocket'],
  'TypeScript over HTTP': async () => [process.execPath, join(DRIVERS, 'telemetry.mjs'), 'http'],
  Python: async () => [PYTHON, join(DRIVERS, 'telemetry.py'), 'threads'],
  'Python with asyncio': async () => [PYTHON, join(DRIVERS, 'telemetry.py'), 'asyncio'],
  Go: async () => {
    await run(join(DRIVERS, 'go/telemetry'), ['go', 'build', '-o', GO_PLAYER, '.']);
    return [GO_PLAYER];
  },
  Java: async () => [...QUICK_JAVA, '-cp', await buildJavaProgram(JAVA_PLAYER), 'dev.holdfast.player.Player'],
};

export const PLAYERS = Object.keys(COMMANDS).flatMap((name) => {
  const found = LANGUAGES.find(({ language }) => language === name.replace(' over HTTP', ''));
  return found ? [{ name, isMissing: found.isMissing }] : [];
});

export const buildPlayer = (name: string): Promise<readonly string[]> => COMMANDS[name]();

export class Player {
  stderr = '';
  private readonly child: ChildProcessWithoutNullStreams;
  private readonly lines: AsyncIterator<string>;

  constructor([program, ...args]: readonly string[], url: string) {
    const env = { ...ENV, PYTHONPATH: join(PYTHON_CLIENT, 'src') };
    this.child = spawn(program, [...args, url, API_KEY], { env });
    killAtExit(this.child);
    this.child.stderr.on('data', (chunk) => (this.stderr += chunk));
    this.child.stdin.on('error', () => undefined);
    this.lines = this.child.stdout.pipe(split())[Symbol.asyncIterator]();
  }

  async play(steps: readonly object[]): Promise<Report> {
    this.child.stdin.write(`${JSON.stringify(steps)}\n`);
    const { done, value } = await this.lines.next();
    if (done) throw new Error(`the player has ended: ${this.stderr}`);
    return JSON.parse(value);
  }

  stop(): void {
    this.child.kill('SIGKILL');
  }
}
