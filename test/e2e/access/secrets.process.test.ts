/** The command and the log show no secret. test/platform/config/redact.compute.test.ts has the forms of secrets. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { makeKey } from '../../../src/platform/config/access/keys.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';

const { key } = makeKey();
const secret = key.slice(-43);

function outputOf(args: readonly string[]): Promise<string> {
  return new Promise((resolve) =>
    execFile(process.execPath, args, (_, stdout, stderr) => resolve(stdout + stderr)),
  );
}

test.concurrent.each([
  [[key]],
  [['serve', `--api-key=${key}`]],
  [['serve', '--keys', key]],
  [['get', 'a', `--password=${secret}`]],
  [['get', 'a', '--json', '--url', key]],
])('an invalid command line is not echoed with its secret: %#', async (args) => {
  const output = await outputOf([join(ROOT, 'dist/cli/main.js'), ...args]);
  expect(output).toMatch(/\*\*\*|unknown option '--password'|--url is an API key/);
  expect(output).not.toContain(secret);
});

test.concurrent.each(['pretty', 'json', 'ecs'])('a log line in the format %s is redacted', async (format) => {
  const script = `
    import { openLog } from '${pathToFileURL(join(ROOT, 'dist/platform/log.js')).href}';
    const cause = new Error('cannot reach redis://me:${secret}@cache');
    const err = Object.assign(new Error('no cache', { cause }), { command: { args: ['${secret}'] } });
    openLog('${format}').error({ err, lock: '${key}' }, 'rejected "${key}"');`;
  const output = await outputOf(['--input-type=module', '--eval', script]);
  expect(output).toContain('redis://***@cache');
  expect(output).not.toContain(secret);
  if (format !== 'pretty') expect(Object.values(JSON.parse(output))).toContain('rejected "hf_***"');
});
