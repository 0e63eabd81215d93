/**
 * A real Kafka broker (KRaft: broker and controller in one process) as a child process on
 * 127.0.0.1, for `holdfast up --full` and the tests.
 *
 *   stopped ─ start ─► running ─ stop (SIGTERM), kill (SIGKILL) ─► stopped
 *                         └─ pause (SIGSTOP) ─► paused ─ resume ─► running
 */
import { execFile } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, openSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Admin } from '@platformatic/kafka';
import { Child } from './children.ts';

const READY_MS = 60_000;
const STOP_MS = 10_000;
/** Less compiling makes the start quicker, and others have processors. */
const QUICK_START = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];
/** 22 characters of base64url, as Kafka wants them. */
const CLUSTER_ID = 'aG9sZGZhc3QtdGVzdC0wMA';

export interface KafkaPorts {
  readonly broker: number;
  readonly controller: number;
}

export class KafkaServer {
  /** HOST:PORT */
  readonly address: string;
  private readonly folder: string;
  private readonly libraries: string;
  private readonly lines: readonly string[];
  private child: Child | undefined;

  /**
   * @param libraries the folder with Kafka's Java libraries
   * @param folder for its data and log
   * @param lines of its settings, which replace the usual ones
   */
  constructor(libraries: string, folder: string, ports: KafkaPorts, lines: readonly string[] = []) {
    this.libraries = libraries;
    this.folder = folder;
    this.lines = [...defaults(folder, ports), ...lines];
    this.address = `127.0.0.1:${ports.broker}`;
  }

  get pid(): number | undefined {
    return this.child?.pid;
  }

  /** Resolves once it answers. */
  async start(): Promise<void> {
    mkdirSync(this.folder, { recursive: true, mode: 0o700 });
    const settings = join(this.folder, 'server.properties');
    writeFileSync(settings, `${this.lines.join('\n')}\n`);
    const java = [...QUICK_START, '-cp', join(this.libraries, '*')];
    if (!existsSync(join(this.folder, 'data', 'meta.properties'))) {
      const format = ['kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', settings];
      await promisify(execFile)('java', [...java, ...format]);
    }
    const log = openSync(this.log, 'a');
    const args = ['-Xmx512m', ...java, 'kafka.Kafka', settings];
    const child = new Child({ command: 'java', args, stdio: ['ignore', log, log], cwd: this.folder });
    closeSync(log);
    this.child = child;
    for (const until = Date.now() + READY_MS; Date.now() < until && child.isRunning;) {
      if (await this.responses()) return;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    await this.stop();
    const text = await readFile(this.log, 'utf8');
    throw new Error(`Kafka at ${this.address} is not ready. Its log ends with: ${text.trim().slice(-500)}`);
  }

  async stop(): Promise<void> {
    await this.child?.stop(STOP_MS);
  }

  /** As in a crash. The data stays. */
  async kill(): Promise<void> {
    await this.child?.stop(0);
  }

  /** Freezes the broker: connections to it stay open, and nothing answers. */
  pause(): void {
    this.child?.process.kill('SIGSTOP');
  }

  resume(): void {
    this.child?.process.kill('SIGCONT');
  }

  private get log(): string {
    return join(this.folder, 'kafka.log');
  }

  private async responses(): Promise<boolean> {
    const admin = new Admin({
      clientId: 'holdfast',
      bootstrapBrokers: [this.address],
      retries: 0,
      timeout: 2_000,
    });
    try {
      await admin.listTopics({});
      return true;
    } catch {
      return false;
    } finally {
      await admin.close();
    }
  }
}

function defaults(folder: string, { broker, controller }: KafkaPorts): string[] {
  return [
    'process.roles=broker,controller',
    'node.id=1',
    `listeners=PLAINTEXT://127.0.0.1:${broker},CONTROLLER://127.0.0.1:${controller}`,
    `advertised.listeners=PLAINTEXT://127.0.0.1:${broker}`,
    'controller.listener.names=CONTROLLER',
    'listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL',
    `controller.quorum.voters=1@127.0.0.1:${controller}`,
    `log.dirs=${folder}/data`,
    'offsets.topic.replication.factor=1',
    'transaction.state.log.replication.factor=1',
    'transaction.state.log.min.isr=1',
    'group.initial.rebalance.delay.ms=0',
  ];
}
