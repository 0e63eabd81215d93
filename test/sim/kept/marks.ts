/**
 * A mark is a place in the code that only a certain race reaches. It is inserted while the simulation is bundled,
 * so the product has no trace of it.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { BUNDLE_OPTIONS } from '../bundled.ts';
import { mutated } from '../mutations/mutation.ts';
import type { run } from '../run.ts';

export interface Mark {
  readonly file: string;
  /** The start of a statement in a block, which is in the file exactly once. */
  readonly before: string;
  /** A condition without side effects, in the scope of that statement. */
  readonly when?: string;
}

/** @throws Error unless the statement is in the source exactly once */
export function marked(source: string, name: string, { file, before, when = 'true' }: Mark): string {
  const replace = `if (${when}) reachedMarks.add(${JSON.stringify(name)}); ${before}`;
  return mutated(source, { name, file, find: before, replace });
}

export interface MarkedSimulation {
  readonly run: typeof run;
  /** The names of the marks that runs have reached since it was last cleared. */
  readonly reachedMarks: Set<string>;
}

export async function bundleWithMarks(marks: ReadonlyMap<string, Mark>): Promise<MarkedSimulation> {
  const sources = new Map<string, string>();
  for (const [name, mark] of marks) {
    const path = join(ROOT, mark.file);
    sources.set(path, marked(sources.get(path) ?? readFileSync(path, 'utf8'), name, mark));
  }
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-sim-'));
  const outfile = join(folder, 'run.mjs');
  try {
    await build({
      ...BUNDLE_OPTIONS,
      entryPoints: [join(ROOT, 'test/sim/run.ts')],
      outfile,
      banner: { js: `${BUNDLE_OPTIONS.banner.js} export const reachedMarks = new Set();` },
      plugins: [
        {
          name: 'marks',
          setup: ({ onLoad }) =>
            onLoad({ filter: /\.ts$/ }, ({ path }) => {
              const contents = sources.get(path);
              return contents === undefined ? undefined : { contents, loader: 'ts' };
            }),
        },
      ],
    });
    return createRequire(import.meta.url)(outfile) as MarkedSimulation;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
