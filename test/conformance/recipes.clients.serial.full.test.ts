/** The four election recipes as they are printed, each in a service that also holds another lock. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test, type TestContext } from 'vitest';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { Holdfast } from '../../src/client/index.ts';
import { GRACE_MS } from '../../src/client/limits.ts';
import { useFolder } from '../folder.ts';
import { until } from '../../harness/patience.ts';
import { pause, ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
import { buildJavaProgram, JAVA_DRIVER, QUICK_JAVA } from '../../harness/servers/programs/java.ts';
import {
  DRIVERS,
  ENV,
  GO_CLIENT,
  goMissing,
  javaMissing,
  PYTHON,
  PYTHON_CLIENT,
  pythonMissing,
  run,
} from './toolchains.ts';

const PATIENTLY = { timeout: 120_000 };
const folder = useFolder();

async function recipeOf(page: string): Promise<string> {
  const guide = await readFile(join(ROOT, `docs/guides/${page}.md`), 'utf8');
  return /## Leader election.*?```\w+\n(.*?)```/s.exec(guide)![1];
}

// Each returns a command that takes the URL. Its other work needs 300 ms to stop. Its `lead` gives the signal to a
// background task, and works until the signal or a file `resign`. It returns once there is no file `busy`.

async function typescript(): Promise<string[]> {
  const lead = `import { existsSync } from 'node:fs';
    import { setTimeout as sleep } from 'node:timers/promises';
    export async function lead(ended, token) {
      ended.addEventListener('abort', () => console.log('told', token));
      console.log('leads', token);
      while (!ended.aborted && !existsSync('resign')) await sleep(20);
      while (existsSync('busy')) await sleep(20);
    }`;
  const otherWork = `const other = await holdfast.acquire('other', { ttlMs: 600_000, mode: 'shared' });
    other.signal.onabort = () => setTimeout(() => (console.log('work stopped'), other.release()), 300);\n`;
  const program = (await recipeOf('recipes'))
    .replace('holdfast-client', pathToFileURL(join(ROOT, 'dist/client/index.js')).href)
    .replace('process.env.HOLDFAST_URL', 'process.argv[2]')
    .replace(/^try /m, `${otherWork}$&`);
  await writeFile(join(folder, 'package.json'), '{"type":"module"}');
  await writeFile(join(folder, 'lead.js'), lead);
  await writeFile(join(folder, 'service.js'), program);
  return [process.execPath, join(folder, 'service.js')];
}

async function python(): Promise<string[]> {
  const program = `
import os, sys, threading, time, holdfast
client = holdfast.Holdfast(sys.argv[1])
def work(lock, lost):
    lost.wait()
    time.sleep(0.3)
    print("work stopped")
    try: lock.release()
    except holdfast.LockLostError: pass
def lead(ended, token):
    threading.Thread(target=lambda: ended.wait() and sys.stdout.write(f"told {token}\\n")).start()
    sys.stdout.write(f"leads {token}\\n")
    while not ended.wait(0.02) and not os.path.exists("resign"): pass
    while os.path.exists("busy"): time.sleep(0.02)
other = client.acquire("other", ttl=600, shared=True)
threading.Thread(target=work, args=(other, other.lost), daemon=True).start()
${await recipeOf('python')}`;
  return [PYTHON, '-u', '-c', program];
}

async function go(): Promise<string[]> {
  const program = `package main
    import ("context"; "errors"; "fmt"; "log"; "os"; "os/signal"; "syscall"; "time"; "holdfast.example/holdfast")
    func exists(name string) bool { _, err := os.Stat(name); return err == nil }
    func lead(ended context.Context, token uint64) {
      context.AfterFunc(ended, func() { fmt.Println("told", token) })
      fmt.Println("leads", token)
      for ended.Err() == nil && !exists("resign") { time.Sleep(20 * time.Millisecond) }
      for exists("busy") { time.Sleep(20 * time.Millisecond) }
    }
    func campaign(ctx context.Context, client *holdfast.Client) error {\n${await recipeOf('go')}return nil }
    func main() {
      ctx := context.Background()
      client, _ := holdfast.New(os.Args[1])
      defer client.Close()
      other, _ := client.Acquire(ctx, "other", holdfast.TTL(time.Hour), holdfast.Shared())
      context.AfterFunc(other.Context(), func() {
        time.Sleep(300 * time.Millisecond); fmt.Println("work stopped"); other.Release(ctx)
      })
      if err := campaign(ctx, client); err != nil { log.Fatal(err) }
    }`;
  await writeFile(join(folder, 'main.go'), program);
  for (const file of ['go.mod', 'go.sum']) await copyFile(join(DRIVERS, 'go', file), join(folder, file));
  await run(folder, ['go', 'mod', 'edit', '-replace', `holdfast.example/holdfast=${GO_CLIENT}`]);
  await run(folder, ['go', 'build', '-o', 'service', '.']);
  return [join(folder, 'service')];
}

async function java(): Promise<string[]> {
  const program = `import dev.holdfast.*; import java.time.Duration;
    import java.io.File; import java.util.concurrent.CompletableFuture;
    class Service {
      static void lead(CompletableFuture<Void> ended, long token) throws InterruptedException {
        ended.thenRun(() -> System.out.println("told " + token));
        System.out.println("leads " + token);
        try {
          while (!new File("resign").exists()) Thread.sleep(20);
        } finally {
          while (new File("busy").exists()) Thread.sleep(20);
        }
      }
      public static void main(String[] args) throws Exception {
        var client = Holdfast.connect(args[0]);
        var other = client.lock("other").ttl(Duration.ofHours(1)).shared().acquire();
        other.lost().thenRun(() -> {
          java.util.concurrent.locks.LockSupport.parkNanos(300_000_000);
          System.out.println("work stopped");
          other.close();
        });
        ${await recipeOf('java')}
      }
    }`;
  await writeFile(join(folder, 'Service.java'), program);
  const command = [...QUICK_JAVA, '-cp', folder + delimiter + (await buildJavaProgram(JAVA_DRIVER))];
  await run(folder, [...command, 'com.sun.tools.javac.Main', '-proc:none', 'Service.java']);
  return [...command, 'Service'];
}

async function startReplica([program, ...args]: readonly string[], { onTestFinished }: TestContext) {
  const cwd = await mkdtemp(join(folder, 'replica-'));
  const child = spawn(program, args, { cwd, env: { ...ENV, PYTHONPATH: join(PYTHON_CLIENT, 'src') } });
  killAtExit(child);
  onTestFinished(() => void child.kill('SIGKILL'));
  const replica = {
    child,
    output: '',
    ended: once(child, 'close'),
    create: (name: string) => writeFile(join(cwd, name), ''),
    remove: (name: string) => rm(join(cwd, name)),
    prints: (text: string) => until(() => expect(replica.output).toContain(text), PATIENTLY),
    /** Waits for a leadership after the one with this fencing token, and returns its token. */
    async leadsAfter(token: number): Promise<number> {
      const latest = (): number => Number([...replica.output.matchAll(/leads (\d+)\n/g)].at(-1)?.[1]);
      await until(() => expect(latest(), replica.output).toBeGreaterThan(token), PATIENTLY);
      return latest();
    },
  };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (replica.output += chunk));
  return replica;
}

for (const { build, isMissing, exitCode } of [
  { build: typescript, isMissing: false, exitCode: 0 },
  { build: python, isMissing: pythonMissing, exitCode: 0 },
  { build: go, isMissing: goMissing, exitCode: 0 },
  // A JVM always reports the signal.
  { build: java, isMissing: javaMissing, exitCode: 143 },
]) {
  test.skipIf(isMissing)(`${build.name}: a loss, a restart, a resignation and SIGTERM`, async (context) => {
    const command = await build();
    const data = await mkdtemp(join(folder, 'server-'));
    let server = await startHoldfast({ folder: data });
    const witness = new Holdfast({ url: server.url, timeoutMs: 120_000 });
    context.onTestFinished(() => witness.close().finally(() => server.kill()));
    const start = () => startReplica([...command, server.url], context);
    const untilQueued = (count: number) =>
      until(async () => (await witness.get('scheduler')).queueLength === count, PATIENTLY);
    const expectExit = async (replica: Awaited<ReturnType<typeof start>>): Promise<void> => {
      expect(await replica.ended, replica.output).toEqual([exitCode, null]);
      expect(replica.output).toContain('work stopped');
      expect(replica.output).not.toMatch(/Traceback|Exception in thread/);
    };

    // After a loss, also across a restart of the server, the replica stops its work and leads again.
    const first = await start();
    let token = await first.leadsAfter(0);
    await until(async () => (await witness.get('scheduler')).holders[0].expiresInMs > 5_000, PATIENTLY);
    for (const isRestarted of [false, true]) {
      if (isRestarted) {
        await server.kill();
        server = await startHoldfast({ folder: data, port: server.port });
      }
      await witness.forceRelease('scheduler', { reason: 'test' });
      await first.prints(`told ${token}`);
      token = await first.leadsAfter(token);
    }

    // A leader that resigns tells its background work, and joins the queue.
    const second = await start();
    await untilQueued(1);
    await first.create('resign');
    await first.prints(`told ${token}`);
    token = await second.leadsAfter(token);
    await untilQueued(1);
    await first.remove('resign');

    // A follower leaves the queue at SIGTERM.
    const third = await start();
    await untilQueued(2);
    third.child.kill('SIGTERM');
    await expectExit(third);
    await untilQueued(1);

    // A leader keeps its lock at SIGTERM, for longer than a closing client would.
    await second.create('busy');
    second.child.kill('SIGTERM');
    await second.prints(`told ${token}`);
    await pause(2 * GRACE_MS);
    expect((await witness.get('scheduler')).holders).toMatchObject([{ fencingToken: token }]);
    await second.remove('busy');
    await expectExit(second);
    await first.leadsAfter(token);

    first.child.kill('SIGTERM');
    await expectExit(first);
    for (const name of ['scheduler', 'other'])
      expect(await witness.get(name)).toMatchObject({ held: false, queueLength: 0 });
  });
}
