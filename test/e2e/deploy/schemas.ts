/** Validates manifests against the Kubernetes JSON schemas in the Python package kubernetes-validate. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { providePython } from '../../../harness/servers/programs/python.ts';

export type Validate = (files: readonly string[]) => Promise<void>;

/** Returns undefined if this machine has no pip, which is an error in CI. */
export async function provideSchemas(): Promise<Validate | undefined> {
  const env = await providePython('kubernetes-validate');
  if (env === undefined) return undefined;
  return async (files) => {
    const parameters = ['-m', 'kubernetes_validate', '--strict', '--quiet', ...files];
    await promisify(execFile)('python3', parameters, { env });
  };
}
