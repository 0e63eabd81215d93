/** Builds the manifests of deploy/kubernetes as users do: with kubectl, or kustomize, which Go builds once. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { parseAllDocuments } from 'yaml';
import { works } from '../../../src/cli/dev/programs/provide.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../harness/servers/programs/table.ts';

const run = promisify(execFile);

export type Kustomize = (folder: string) => Promise<any[]>;

/** Returns a function that builds the manifests of a folder. Neither program contacts a cluster. */
export async function provideKustomize(): Promise<Kustomize> {
  const command = (await works('kubectl', ['kustomize', '--help']))
    ? ['kubectl', 'kustomize']
    : [(await provideTool('kustomize')).path, 'build'];
  return async (folder) => {
    const { stdout } = await run(command[0], [...command.slice(1), resolve(ROOT, folder)]);
    return parseAllDocuments(stdout).map((document) => document.toJS());
  };
}
