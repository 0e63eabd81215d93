/**
 * Bundles `holdfast load` and `holdfast slo` with their packages, so that an installation gets only the code that
 * they use: the chart library alone is many times larger. The bundle shares no file with the other commands.
 */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OPTIONAL, REQUIRE } from './bundle.js';
import { licensesOf } from './licenses.js';

/** Its package has no licence file. */
const LOADER = '@assemblyscript/loader';

/**
 * @param {string} root the folder with package.json
 * @param {string} target
 */
export async function bundleLoadtest(root, target) {
  const { build } = await import('esbuild');
  const { metafile } = await build({
    entryPoints: { program: 'loadtest/commands/program.ts', child: 'loadtest/child.ts' },
    outdir: target,
    absWorkingDir: root,
    bundle: true,
    format: 'esm',
    splitting: true,
    banner: { js: REQUIRE },
    platform: 'node',
    target: 'node26',
    external: [...OPTIONAL, '@opentelemetry/api', 'ws'],
    minify: true,
    lineLimit: 160,
    metafile: true,
    logLevel: 'warning',
  });
  for (const name of ['slo.yaml', 'workloads'])
    cpSync(join(root, 'loadtest', name), join(target, name), { recursive: true });
  const packages = Object.keys(metafile.inputs).flatMap(
    (path) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? [],
  );
  const licenses = [
    licensesOf(root, 'The bundle', [...new Set(packages)].filter((name) => name !== LOADER).sort()),
    readFileSync(join(root, 'node_modules', 'echarts', 'NOTICE'), 'utf8'),
    `The bundle contains ${LOADER}, under the Apache License 2.0, whose text is above.\n`,
  ];
  writeFileSync(join(target, 'LICENSES.txt'), licenses.join('\n\n'));
}
