/** The elections of the Python, Go and Java guides, in a service that also holds another lock. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFile, mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { killAtExit } from '../../src/cli/dev/servers/children.ts';
import { Holdfast } from '../../src/client/index.ts';
import { useFolder } from '../folder.ts';
import { until } from '../../harness/patience.ts';
import { ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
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

async function recipeOf(language: string): Promise<string> {
  const guide = await readFile(join(ROOT, `docs/guides/${language}.md`), 'utf8');
  return /## Leader election.*?```\w+\n(.*?)```/s.exec(guide)![1];
}

// Each returns a command that takes the URL. Its other work needs 300 ms to stop.

async function python(): Promise<string[]> {
  const program = `
import sys, threading, time, holdfast
client = holdfast.Holdfast(sys.argv[1])
def work(lock, lost):
    lost.wait()
    time.sleep(0.3)
    print("work stopped")
    try: lock.release()
    except holdfast.LockLostError: pass
other = client.acquire("other", ttl=600, shared=True)
threading.Thread(target=work, args=(other, other.lost), daemon=True).start()
${(await recipeOf('python')).replace(/^jobs = .*/m, '$& * 10_000')}`;
  return [PYTHON, '-u', '-c', program];
}

async function go(): Promise<string[]> {
  const program = `package main
    import ("context"; "errors"; "fmt"; "log"; "os"; "os/signal"; "syscall"; "time"; "holdfast.example/holdfast")
    func lead(term context.Context, _ uint64) { fmt.Println("scheduling"); <-term.Done() }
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
    class Service {
      static boolean scheduleDueJobs(long term) { System.out.println("scheduling"); return true; }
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

function startService([program, ...args]: readonly string[]) {
  const child = spawn(program, args, { env: { ...ENV, PYTHONPATH: join(PYTHON_CLIENT, 'src') } });
  killAtExit(child);
  onTestFinished(() => void child.kill('SIGKILL'));
  const service = { child, output: '', ended: once(child, 'close') };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (service.output += chunk));
  return service;
}

for (const { build, isMissing, exitCode } of [
  { build: python, isMissing: pythonMissing, exitCode: 0 },
  { build: go, isMissing: goMissing, exitCode: 0 },
  // A JVM always reports the signal.
  { build: java, isMissing: javaMissing, exitCode: 143 },
]) {
  test.skipIf(isMissing)(`${build.name}: it outlasts a loss and a restart, and stops in order`, async () => {
    const command = await build();
    const data = await mkdtemp(join(folder, 'server-'));
    let server = await startHoldfast({ folder: data });
    const witness = new Holdfast({ url: server.url, timeoutMs: 120_000 });
    onTestFinished(() => witness.close().finally(() => server.kill()));
    const leader = startService([...command, server.url]);
    const leadsAgain = async (): Promise<void> => {
      leader.output = '';
      await until(async () => (await witness.forceRelease('scheduler', { reason: 'test' })) === 1, PATIENTLY);
      await until(
        async () => (await witness.get('scheduler')).held && leader.output.includes('scheduling'),
        PATIENTLY,
      );
    };
    await leadsAgain();
    await server.kill();
    server = await startHoldfast({ folder: data, port: server.port });
    await leadsAgain();

    const candidate = startService([...command, server.url]);
    await until(async () => (await witness.get('scheduler')).queueLength === 1, PATIENTLY);
    for (const service of [candidate, leader]) {
      service.child.kill('SIGTERM');
      expect(await service.ended, service.output).toEqual([exitCode, null]);
      expect(service.output).toContain('work stopped');
      expect(service.output).not.toMatch(/Traceback|Exception in thread/);
    }
    for (const name of ['scheduler', 'other'])
      expect(await witness.get(name)).toMatchObject({ held: false, queueLength: 0 });
  });
}
