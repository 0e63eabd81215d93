/** The Maven build of the Java client, its guide, and the applications that need a JVM of their own. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, test, type TestContext } from 'vitest';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { Holdfast } from '../../src/client/index.ts';
import {
  type HoldfastServer,
  pause,
  ROOT,
  startHoldfast,
  temporaryFolder,
} from '../../harness/servers/holdfast.ts';
import {
  classPathOf,
  copyJavaSources,
  MAVEN_FLAGS,
  QUICK_JAVA,
} from '../../harness/servers/programs/java.ts';
import { startRedis } from '../../harness/servers/redis.ts';
import type { RedisServer } from '../../src/cli/dev/servers/redis.ts';
import { startRestored } from './restored-server.ts';
import { javaMissing, run } from './toolchains.ts';
import { until } from '../../harness/patience.ts';

const GUIDE_IMPORTS = [
  'static org.junit.jupiter.api.Assertions',
  'dev.holdfast',
  'java.util',
  'java.util.concurrent',
  'net.javacrumbs.shedlock.core',
  'net.javacrumbs.shedlock.spring.annotation',
  'org.springframework.context.annotation',
  'org.springframework.integration.support.leader',
  'org.springframework.scheduling.annotation',
];
const PATIENTLY = { timeout: 120_000, interval: 50 };

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
let server: HoldfastServer;
let redis: RedisServer;
let report: string;
let guide: string;
let java: string[];

/** Joins the guide's classes and statements. */
function programOf(guide: string): string {
  const blocks = [...guide.matchAll(/^```java\n(.*?)^```/gms)].map(([, code]) => code);
  // The election runs until SIGTERM, in recipes.clients.serial.full.test.ts.
  const examples = blocks.filter((code) => !code.includes('.campaign('));
  const classes = examples.filter((code) => /^class /m.test(code)).join('');
  const statements = examples.filter((code) => !/^class /m.test(code)).map((code) => `{${code}}`);
  return `${GUIDE_IMPORTS.map((name) => `import ${name}.*;`).join('')}
    ${classes.match(/^import .*/gm)!.join('')}
    class Guide {
      static final Holdfast client = Holdfast.connect("http://127.0.0.1:7420");
      public static void main(String[] args) throws Exception {
        Orders.main(args);
        ${statements.join('')}
        try (var spring = new AnnotationConfigApplicationContext(Jobs.class, Leadership.class)) {
          while (!spring.getBean(LockRegistryLeaderInitiator.class).getContext().isLeader()) Thread.sleep(10);
          for (int i = 0; i < 2; i++) spring.getBean(Jobs.class).sendInvoices();
        }
      }
    }
    ${classes.replaceAll(/^import .*/gm, '')}`.replaceAll('http://127.0.0.1:7420', server.url);
}

/** The guide's beans, with a job that starts at once, runs until an interrupt and takes 300 ms to stop. */
function stoppingProgramOf(guide: string): string {
  const jobs = /^```java\n(import [^\n]*HoldfastLockProvider.*?)^```/ms.exec(guide)![1];
  const work = `System.out.println("running");
    try { Thread.sleep(600_000); } catch (InterruptedException e) { Thread.sleep(300); }`;
  return `package shop; ${GUIDE_IMPORTS.map((name) => `import ${name}.*;`).join('')}
    ${jobs
      .replace('Holdfast.fromEnv()', 'Holdfast.connect(System.getenv("HOLDFAST_TEST_URL"))')
      .replace('0 */15 * * * *', '* * * * * *')
      .replace('"invoices"', () => '"${job}"')
      .replace(/\{\s*System\.out.*/, `throws Exception { ${work}`)}
    class Spring {
      public static void main(String[] args) {
        new AnnotationConfigApplicationContext(Jobs.class).registerShutdownHook();
      }
    }
    @org.springframework.boot.autoconfigure.SpringBootApplication
    class Boot {
      public static void main(String[] args) {
        org.springframework.boot.SpringApplication.run(Boot.class, "--spring.lifecycle.timeout-per-shutdown-phase=1s");
      }
    }`;
}

/**
 * Three replicas run the recipe for Spring through both changes of the clocks, and the first attempt of each
 * firing fails. Then Spring itself schedules a replica that starts hours after a firing. While that stands by,
 * the application's other task must go on.
 */
function scheduledProgramOf(example: string): string {
  const recipe = example.replace('private final ExecutorService', 'final ExecutorService');
  return `package nightly;
    import java.time.*; import java.util.*; import org.springframework.context.annotation.*;
    ${recipe.replace('Clock.system(', '((InstantSource) () -> Reports.now).withZone(')}
    @org.springframework.scheduling.annotation.EnableScheduling
    class Reports {
      static volatile Instant now;
      static final Set<LocalDateTime> tried = new HashSet<>();
      static final java.util.concurrent.Semaphore sent = new java.util.concurrent.Semaphore(0);
      static final java.util.concurrent.Semaphore ticks = new java.util.concurrent.Semaphore(0);
      @Scheduled(fixedDelay = 20) void tick() { ticks.release(); }
      static void send(LocalDateTime due, Object lock) {
        if (tried.add(due)) throw new IllegalStateException();
        System.out.println(due + " at " + now);
        sent.release();
      }
      public static void main(String[] args) throws Exception {
        var client = Holdfast.connect(args[0]);
        for (var start : List.of("2027-03-27T18:00:00Z", "2027-10-30T18:00:00Z")) {
          now = Instant.parse(start);
          var replicas = List.of(new NightlyReport(client), new NightlyReport(client), new NightlyReport(client));
          for (int step = 0; step < 2 * 24 * 6; step++, now = now.plusSeconds(600)) {
            for (var replica : replicas) {
              replica.sendIfDue();
              replica.executor.submit(() -> {}).get();
            }
          }
          for (var replica : replicas) replica.destroy();
        }
        now = Instant.parse("2027-12-01T09:00:00Z");
        tried.add(LocalDateTime.parse("2027-12-01T02:30"));
        sent.drainPermits();
        var spring = new AnnotationConfigApplicationContext();
        spring.registerBean(Holdfast.class, () -> client);
        spring.register(Reports.class, NightlyReport.class);
        try (var other = client.lock("report").acquire()) {
          spring.refresh();
          while (client.get("report").queueLength() == 0) Thread.sleep(20);
          ticks.drainPermits();
          ticks.acquire(3);
        }
        sent.acquire();
        spring.close();
      }
    }`;
}

/**
 * In each round, the beans of the guide for moving from Redis take a lock, and the program prints who has it. A
 * provider on Holdfast stands in for ShedLock's provider for Redis.
 */
function movingProgramOf(guide: string): string {
  const imports = [
    'dev.holdfast.shedlock',
    'dev.holdfast.spring',
    'java.time',
    'org.springframework.beans.factory.annotation',
    'org.springframework.data.redis.connection',
    'org.springframework.data.redis.connection.lettuce',
    'org.springframework.integration.redis.util',
    'org.springframework.integration.support.locks',
  ];
  return `package moving; ${[...GUIDE_IMPORTS, ...imports].map((name) => `import ${name}.*;`).join('')}
    ${/^```java\n(.*?)^```/ms.exec(guide)![1]}
    class RedisLockProvider extends HoldfastLockProvider {
      RedisLockProvider(RedisConnectionFactory redis) { super(Moving.client, "old:"); }
    }
    class Moving {
      static final Holdfast client = Holdfast.connect("${server.url}");
      public static void main(String[] args) {
        for (var round : List.of("redis", "both", "holdfast")) {
          System.setProperty("lock.round", round);
          var redis = new LettuceConnectionFactory("127.0.0.1", ${redis.port});
          try (var spring = new AnnotationConfigApplicationContext()) {
            spring.registerBean(Holdfast.class, () -> Holdfast.connect("${server.url}"));
            spring.registerBean(LettuceConnectionFactory.class, () -> redis);
            spring.register(Locks.class);
            spring.refresh();
            var lock = spring.getBean(LockRegistry.class).obtain("moving");
            lock.lock();
            var times = new LockConfiguration(Instant.now(), "moving", Duration.ofHours(1), Duration.ZERO);
            var job = spring.getBean(LockProvider.class).lock(times).orElseThrow();
            var line = new ArrayList<>(List.of(round));
            if (redis.getConnection().keyCommands().exists("shop:moving".getBytes())) line.add("Redis");
            for (var name : List.of("shop:moving", "old:moving", "job-lock:default:moving"))
              if (!client.get(name).holders().isEmpty()) line.add(name);
            System.out.println(line);
            job.unlock();
            lock.unlock();
          }
        }
      }
    }`;
}

function startApplication(url: string, { onTestFinished }: TestContext, ...command: string[]) {
  const args = [...java.slice(1), ...command];
  const env = { ...process.env, HOLDFAST_TEST_URL: url };
  const child = spawn(java[0], args, { env, stdio: ['ignore', 'pipe', 'pipe'] });
  killAtExit(child);
  onTestFinished(() => void child.kill('SIGKILL'));
  const lines: string[] = [];
  for (const output of [child.stdout, child.stderr])
    createInterface(output).on('line', (line) => lines.push(line));
  return { child, lines };
}

describe.skipIf(javaMissing).concurrent('Java', () => {
  beforeAll(async () => {
    folder = await temporaryFolder();
    server = await startRestored(folder.path, ['--allow-host', 'locks.test']);
    redis = await startRedis(folder.path);
    await copyJavaSources(folder.path);
    const cases = 'test/conformance/default-owners.json';
    await cp(join(ROOT, cases), join(folder.path, cases));
    const build = ['mvn', ...MAVEN_FLAGS, 'verify'];
    report = await run(folder.path, build, {
      HOLDFAST_TEST_URL: server.url,
      HOLDFAST_TEST_REDIS_PORT: String(redis.port),
    });
    const modules = ['holdfast-shedlock', 'holdfast-spring-integration', 'holdfast-client'];
    const paths = modules.map((module) => classPathOf(join(folder.path, 'clients/java', module, 'target')));
    java = [...QUICK_JAVA, '-cp', [folder.path, ...(await Promise.all(paths))].join(delimiter)];
    guide = await readFile(join(ROOT, 'docs/guides/java.md'), 'utf8');
    await mkdir(join(folder.path, 'shop'));
    await writeFile(join(folder.path, 'shop/Jobs.java'), stoppingProgramOf(guide));
    await writeFile(join(folder.path, 'Guide.java'), programOf(guide));
    await mkdir(join(folder.path, 'moving'));
    const moving = await readFile(join(ROOT, 'docs/guides/moving-from-redis.md'), 'utf8');
    await writeFile(join(folder.path, 'moving/Moving.java'), movingProgramOf(moving));
    await mkdir(join(folder.path, 'nightly'));
    const example = await readFile(join(ROOT, 'examples/jobs/NightlyReport.java'), 'utf8');
    await writeFile(join(folder.path, 'nightly/Reports.java'), scheduledProgramOf(example));
    await run(folder.path, [
      ...java,
      'com.sun.tools.javac.Main',
      '-proc:none',
      'Guide.java',
      'shop/Jobs.java',
      'moving/Moving.java',
      'nightly/Reports.java',
    ]);
  });

  afterAll(async () => {
    await server?.kill();
    await redis?.stop();
    await folder?.remove();
  });

  test('JUnit passes, and nothing is skipped', () => {
    expect(report.match(/Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0$/gm)).toHaveLength(3);
  });

  test("the guide's examples run, and it names the version that is built", async () => {
    expect(report).toContain(`holdfast-client-${/<version>(.*)</.exec(guide)![1]}.jar`);
    expect(
      (await run(folder.path, [...java, 'Guide'], { HOLDFAST_URL: server.url })).trim().split('\n'),
    ).toEqual([expect.stringMatching(/^saving with fencing token \d{16}$/), 'sending invoices']);
  });

  test('the beans for moving from Redis take the locks of each round, under the keys that Redis has', async () => {
    expect((await run(folder.path, [...java, 'moving.Moving'])).trim().split('\n')).toEqual([
      '[redis, Redis, old:moving]',
      '[both, Redis, shop:moving, old:moving, job-lock:default:moving]',
      '[holdfast, shop:moving, job-lock:default:moving]',
    ]);
  });

  test("the recipe for Spring runs each day's firing once, in summer time too and after a late start, and stalls no other task", async () => {
    expect((await run(folder.path, [...java, 'nightly.Reports', server.url])).trim().split('\n')).toEqual([
      '2027-03-28T02:30 at 2027-03-28T01:00:00Z',
      '2027-03-29T02:30 at 2027-03-29T00:30:00Z',
      '2027-10-31T02:30 at 2027-10-31T00:30:00Z',
      '2027-11-01T02:30 at 2027-11-01T01:30:00Z',
      '2027-12-01T02:30 at 2027-12-01T09:00:00Z',
    ]);
  });

  // Only Linux has 127.0.0.2 by default.
  test.skipIf(process.platform !== 'linux')(
    'locks work with a silent first address, a blocked common pool and log, and during shutdown',
    async ({ onTestFinished }) => {
      const silent = createServer((socket) => socket.on('error', () => undefined).resume());
      await once(silent.listen(server.port, '127.0.0.2'), 'listening');
      onTestFinished(() => void silent.close());
      const tried = once(silent, 'connection');
      await writeFile(join(folder.path, 'hosts'), '127.0.0.2 locks.test\n127.0.0.1 locks.test\n');
      // With a parallelism of 1, CompletableFuture would not use the common pool anyway.
      const flags = [
        '-Djdk.net.hosts.file=hosts',
        '-Djava.util.concurrent.ForkJoinPool.common.parallelism=2',
      ];
      const command = [...java, ...flags, 'dev.holdfast.BusyApplication', `http://locks.test:${server.port}`];
      expect(await run(folder.path, command)).toBe('no thread is left\nforced\nreleased during shutdown\n');
      expect(await (await fetch(`${server.url}/v1/locks/busy`)).json()).toMatchObject({ held: false });
      await tried;
    },
  );

  test('without jackson-core, creating a client fails with that cause', async () => {
    const paths = java
      .at(-1)!
      .split(delimiter)
      .filter((path) => !path.includes('jackson-core'));
    const command = [...java.slice(0, -1), paths.join(delimiter), 'Orders'];
    const running = run(folder.path, command, { HOLDFAST_URL: server.url });
    await expect(running).rejects.toThrow(/IllegalStateException: Holdfast needs \S+jackson-core/);
  });

  test('the client outlives a full heap, and forgets loss futures that nobody keeps', async () => {
    const command = [...java, '-Xmx24m', 'dev.holdfast.StarvedApplication', server.url];
    expect(await run(folder.path, command)).toBe('held true\nlost true\n');
  });

  test.for(['Boot', 'Spring'])(
    "with the guide's beans, an interrupted job unlocks: %s",
    async (name, context) => {
      const { child, lines } = startApplication(server.url, context, `-Djob=${name}`, `shop.${name}`);
      await until(() => lines.includes('running'), PATIENTLY);
      child.kill('SIGTERM');
      await once(child, 'close');
      const response = await fetch(`${server.url}/v1/locks/${name}`);
      const { holders } = (await response.json()) as { holders: { expiresInMs: number }[] };
      expect(holders[0].expiresInMs).toBeLessThan(5 * 60_000);
      if (name === 'Spring') {
        // The client warns of the running job, after java.util.logging has shut down.
        expect(lines).toContainEqual(expect.stringMatching(/WARN dev.holdfast - .*"Spring" is in use/));
      }
    },
  );

  test('two Spring applications share their jobs through a restart and a shutdown', async (context) => {
    const data = await temporaryFolder();
    let own = await startHoldfast({ folder: data.path });
    const witness = new Holdfast({ url: own.url, timeoutMs: 120_000 });
    context.onTestFinished(async () => {
      await witness.close();
      await own.kill();
      await data.remove();
    });
    const gate = await witness.acquireAll(['kept', 'until-shutdown']);
    const applications = [1, 2].map(() =>
      startApplication(own.url, context, 'dev.holdfast.shedlock.ScheduledApplication'),
    );
    const count = (line: string) =>
      applications.flatMap(({ lines }) => lines).filter((one) => one === line).length;
    await until(() => count('started') === 2, PATIENTLY);
    await gate.release();
    await until(() => count('kept') > 0 && count('until-shutdown') > 0, PATIENTLY);
    await pause(5_000);
    expect([count('kept'), count('until-shutdown')]).toEqual([1, 1]);

    // The restart gives the kept lock its 8 s again, but it must end 8 s after it was acquired.
    await own.kill();
    own = await startHoldfast({ folder: data.path, port: own.port });
    await until(() => count('kept') === 2, { ...PATIENTLY, timeout: 7_000 });

    const { child } = applications.find(({ lines }) => lines.includes('until-shutdown'))!;
    const stoppedAt = performance.now();
    child.kill('SIGTERM');
    await until(() => count('until-shutdown') === 2, PATIENTLY);
    expect(performance.now() - stoppedAt).toBeGreaterThan(1_000);
  });
});
