/** Selects the Node and the front end on which tests and benchmarks run Holdfast. */
import { printToStderr } from '../../src/cli/dev/programs/provide.ts';
import type { Settings } from '../../src/platform/config/settings.ts';
import { TEST_FRONT } from './front.ts';
import { provideImageNode } from './programs/node.ts';

export interface Runtime {
  /** The path of `node`. */
  readonly node: string;
  /** The value of `--front`. */
  readonly front: Settings['front'];
}

let imageNode: Promise<string> | undefined;

/**
 * By default, what the image ships: Node 26 with uWebSockets.js. The front end is then `uws`, so a server fails
 * instead of falling back to node:http. `HOLDFAST_TEST_NODE` names another Node, on which the server chooses.
 */
export async function serverRuntime(): Promise<Runtime> {
  const named = process.env['HOLDFAST_TEST_NODE'];
  if (named) return { node: named, front: TEST_FRONT };
  imageNode ??= provideImageNode().then(({ path }) => path, ownNodeOutsideCi);
  return { node: await imageNode, front: TEST_FRONT === 'auto' ? 'uws' : TEST_FRONT };
}

function ownNodeOutsideCi(error: Error): string {
  if (process.env['CI'] === 'true') throw error;
  printToStderr(`\n!! Servers run on Node ${process.version}, NOT on the image's: ${error.message}\n`);
  return process.execPath;
}
