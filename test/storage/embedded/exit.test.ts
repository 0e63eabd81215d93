import { spawnSync } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { useFolder } from '../../folder.ts';
import { compileScript } from './compile.ts';

const folder = useFolder();

it('a process exits although another thread is always in a transaction', () => {
  const script = compileScript('exiting');
  onTestFinished(() => script.remove());
  const options = { timeout: 20_000, killSignal: 'SIGKILL', encoding: 'utf8' } as const;
  const { status, stderr } = spawnSync(process.execPath, [script.path, folder], options);
  expect({ status, stderr }).toEqual({ status: 7, stderr: '' });
});
