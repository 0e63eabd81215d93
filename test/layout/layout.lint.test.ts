/** Checks the structure of the source tree. The rules are in rules.ts. */
import { basename, dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  BENCH_LAYERS,
  ENTRIES,
  FORBIDDEN_FOLDERS,
  FORBIDDEN_TEXT,
  FUNCTION_LINES_MAX,
  INNER_LAYERS,
  LAYERS,
  MAY_IMPORT,
  PROGRAM_COMMAND,
  PROGRAMS_MAY_IMPORT,
  PUBLIC_ENTRIES,
  PURE_MODULES,
} from './rules.ts';
import { filesOf, parseSource, textOf, type Source } from './tree.ts';

const FILES = filesOf();
const SOURCES = new Map(
  FILES.filter((path) => /\.(tsx?|js|mjs)$/.test(path)).map((path) => [
    path,
    parseSource(path, textOf(path)),
  ]),
);
/** The Markdown pages. */
const PAGES = FILES.filter((path) => path.endsWith('.md'));
const OURS = [...SOURCES.values()].filter((source) => source.path.startsWith('src/'));
const HARNESS = [...SOURCES.values()].filter((source) => source.path.startsWith('harness/'));
const PROGRAMS = [...SOURCES.values()].filter((source) => /^(bench|loadtest)\//.test(source.path));

/** `src/worker/a/b.ts` → the rows that could name it: `worker/a/b`, `worker/a`, `worker`. */
function rowsOf(path: string): string[] {
  const parts = path
    .replace(/^src\//, '')
    .replace(/\.tsx?$/, '')
    .split('/');
  return parts.map((_, i) => parts.slice(0, parts.length - i).join('/'));
}

function moduleOf(path: string): string | undefined {
  return rowsOf(path).find((name) => name in MAY_IMPORT);
}

/** Returns the entries of `table` that point to a higher layer, or name a part that has no layer. */
function upwardRules(table: typeof MAY_IMPORT): string[] {
  const depthOf = (module: string): number => LAYERS.indexOf(module.split('/')[0]);
  return Object.entries(table).flatMap(([from, allowed]) =>
    allowed.filter((to) => depthOf(from) < 0 || depthOf(to) < depthOf(from)).map((to) => `${from} → ${to}`),
  );
}

/** Imports that the table does not allow, as "file → file". */
function wrongImports(sources: readonly Source[]): string[] {
  return sources.flatMap(({ path, imports }) => {
    const row = moduleOf(path);
    const allowed = row === undefined ? [] : MAY_IMPORT[row];
    return imports
      .filter((to) => moduleOf(to) !== row && !rowsOf(to).some((name) => allowed.includes(name)))
      .map((to) => `${path} → ${to}`);
  });
}

/** Like `wrongImports`, for bench/, harness/ and loadtest/, whose rules name whole folders. */
function wrongProgramImports(sources: readonly Source[]): string[] {
  return sources.flatMap(({ path, imports }) => {
    const [folder] = path.split('/');
    const allowed = ['src', folder, ...PROGRAMS_MAY_IMPORT[folder]];
    return imports
      .filter((to) => !allowed.some((one) => to === one || to.startsWith(`${one}/`)))
      .map((to) => `${path} → ${to}`);
  });
}

/** Returns the programs that commands in `text` start, without file extensions. */
function programsIn(text: string): string[] {
  return [...text.matchAll(PROGRAM_COMMAND)].map(([, program]) => program);
}

/** Returns the files among `programs` that no command and no test reaches. */
function deadPrograms(
  sources: ReadonlyMap<string, Source>,
  programs: readonly Source[],
  commands: readonly string[],
): string[] {
  const tests = [...sources.keys()].filter((path) => path.endsWith('.test.ts'));
  const reached = reachable(sources, [...tests, ...commands.flatMap((one) => [`${one}.ts`, `${one}.js`])]);
  const packages = new Set([...reached].flatMap((path) => sources.get(path)?.packages ?? []));
  // `name.d.ts` gives the types of the package of that name.
  const isUsed = (path: string): boolean =>
    path.endsWith('.d.ts') ? packages.has(basename(path, '.d.ts')) : reached.has(path);
  return programs.map(({ path }) => path).filter((path) => !isUsed(path));
}

/** Returns one import cycle, or undefined if there is none. */
function findCycle(sources: ReadonlyMap<string, Pick<Source, 'imports'>>): string[] | undefined {
  const done = new Set<string>();
  const visit = (path: string, trail: readonly string[]): string[] | undefined => {
    if (trail.includes(path)) return [...trail.slice(trail.indexOf(path)), path];
    if (done.has(path)) return undefined;
    for (const to of sources.get(path)?.imports ?? []) {
      const cycle = visit(to, [...trail, path]);
      if (cycle !== undefined) return cycle;
    }
    done.add(path);
    return undefined;
  };
  for (const path of sources.keys()) {
    const cycle = visit(path, []);
    if (cycle !== undefined) return cycle;
  }
  return undefined;
}

/** Returns the imports within a part of src/ that point to a higher layer, or come from an entry that has no layer. */
function upwardIn(part: string, sources: readonly Source[]): string[] {
  const isInside = (path: string): boolean => path.startsWith(`src/${part}/`);
  const depthOf = (path: string): number => INNER_LAYERS[part].indexOf(basename(path.split('/')[2], '.ts'));
  return sources
    .filter(({ path }) => isInside(path))
    .flatMap(({ path, imports }) =>
      imports
        .filter((to) => isInside(to) && (depthOf(path) < 0 || depthOf(to) < depthOf(path)))
        .map((to) => `${path} → ${to}`),
    );
}

/** Returns the files of bench/ that have no layer, and the imports that don't point to a lower one. */
function upwardInBench(sources: readonly Source[]): string[] {
  const isInside = (path: string): boolean => path.startsWith('bench/');
  const entryOf = (path: string): string => path.split('/')[1];
  const depthOf = (path: string): number => BENCH_LAYERS.findIndex((layer) => layer.includes(entryOf(path)));
  return sources
    .filter(({ path }) => isInside(path))
    .flatMap(({ path, imports }) => {
      if (depthOf(path) < 0) return [`${path} has no layer`];
      const others = imports.filter((to) => isInside(to) && entryOf(to) !== entryOf(path));
      return others.filter((to) => depthOf(to) <= depthOf(path)).map((to) => `${path} → ${to}`);
    });
}

/** Returns a cycle among the files and subfolders of any one folder. */
function cycleInFolder(sources: readonly Source[]): string[] | undefined {
  const entries = new Map<string, { imports: string[] }>();
  for (const { path, imports } of sources) {
    for (const imported of imports) {
      const [from, to] = [path.split('/'), imported.split('/')];
      const depth = 1 + from.findIndex((name, i) => name !== to[i]);
      const entry = from.slice(0, depth).join('/');
      if (!entries.has(entry)) entries.set(entry, { imports: [] });
      entries.get(entry)!.imports.push(to.slice(0, depth).join('/'));
    }
  }
  return findCycle(entries);
}

function reachable(sources: ReadonlyMap<string, Source>, entries: readonly string[]): Set<string> {
  const seen = new Set(entries);
  for (const path of seen) {
    const source = sources.get(path);
    for (const to of source?.imports ?? []) seen.add(to);
    // A compiled program starts another one by its compiled name.
    for (const to of source?.starts ?? []) seen.add(to.replace(/\.js$/, '.ts'));
  }
  return seen;
}

function tooLong(source: Source): string[] {
  const long = source.functions.filter((one) => one.lines > FUNCTION_LINES_MAX);
  return long.map((one) => `${source.path}:${one.line} a function of ${one.lines} lines`);
}

function forbiddenText(path: string, text: string): string[] {
  return FORBIDDEN_TEXT.flatMap(([pattern, why]) => {
    const match = pattern.exec(text);
    if (match === null) return [];
    const line = text.slice(0, match.index).split('\n').length;
    return [`${path}:${line} "${match[0]}": ${why}`];
  });
}

/** The anchor that a heading gets on the usual Git servers. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');
}

/** Returns the links of a page to files or headings that don't exist. */
function deadLinks(
  path: string,
  text: string,
  files: readonly string[],
  read: (path: string) => string,
): string[] {
  const links = [...text.matchAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]+))?\)/g)];
  return links.flatMap(([link, file, anchor]) => {
    const target = file === '' ? path : join(dirname(path), file);
    const isThere = files.some((one) => one === target || one.startsWith(`${target.replace(/\/$/, '')}/`));
    if (!isThere) return [`${path} ${link}`];
    if (anchor === undefined) return [];
    const headings = [...read(target).matchAll(/^#+ (.+)$/gm)].map(([, heading]) => anchorOf(heading));
    return headings.includes(anchor) ? [] : [`${path} ${link}`];
  });
}

/**
 * Returns paths such as `worker/term.ts` in `text` that don't exist relative to the root, to src/ or to the
 * file's folder.
 */
function missingFiles(path: string, text: string, files: readonly string[]): string[] {
  const named = [...text.matchAll(/(?<![\w./-])((?:[a-z][\w-]*\/)+[\w-]+\.ts)\b/g)].map(([, name]) => name);
  const bases = ['', 'src', dirname(path)];
  return named
    .filter((name) => !bases.some((base) => files.includes(join(base, name))))
    .map((name) => `${path} names ${name}`);
}

describe('the tree', () => {
  it('has a module for every file of src/', () => {
    expect(OURS.map(({ path }) => path).filter((path) => moduleOf(path) === undefined)).toEqual([]);
  });

  it('imports in one direction', () => {
    expect(upwardRules(MAY_IMPORT)).toEqual([]);
    expect(wrongImports(OURS)).toEqual([]);
  });

  it.each(Object.keys(INNER_LAYERS))('keeps the layers of %s in order', (part) => {
    expect(upwardIn(part, OURS)).toEqual([]);
  });

  it('has no cycle between the entries of any folder', () => {
    expect(cycleInFolder(OURS)).toBeUndefined();
    expect(cycleInFolder(PROGRAMS.filter(({ path }) => path.startsWith('bench/')))).toBeUndefined();
  });

  it('keeps the layers of the benchmarks in order', () => {
    expect(upwardInBench(PROGRAMS)).toEqual([]);
  });

  it('lets benchmarks import the load driver, and never the reverse', () => {
    expect(wrongProgramImports([...PROGRAMS, ...HARNESS])).toEqual([]);
  });

  it('has no benchmark file that is unreachable from npm scripts, documented commands and tests', () => {
    const texts = FILES.filter((path) =>
      /^(package\.json|(loadtest\/)?README\.md|docs\/.*\.md)$/.test(path),
    ).map(textOf);
    const bundled = textOf('tools/bundle-loadtest.js').match(/loadtest\/[\w/]+(?=\.ts)/g)!;
    expect(deadPrograms(SOURCES, PROGRAMS, [...texts.flatMap(programsIn), ...bundled])).toEqual([]);
  });

  it('imports only files that exist', () => {
    const wanted = [...SOURCES.values()].flatMap((source) =>
      [...source.imports, ...source.starts].map((to) => [source.path, to] as const),
    );
    const missing = wanted.filter(
      ([, to]) =>
        !FILES.includes(to.replace(/\.js$/, '.ts')) && !FILES.includes(to) && !/^(dist|build)\//.test(to),
    );
    expect(missing.map(([from, to]) => `${from} → ${to}`)).toEqual([]);
  });

  it('has no cycle of imports', () => {
    expect(findCycle(SOURCES)).toBeUndefined();
  });

  it('keeps lock/ pure: no package, no I/O of Node', () => {
    const pure = OURS.filter((source) => /^src\/(lock|platform\/(op|errors|limits))\b/.test(source.path));
    const taken = pure.flatMap((source) => source.packages.map((name) => [source.path, name] as const));
    expect(taken.filter(([, name]) => !PURE_MODULES.includes(name))).toEqual([]);
  });

  it('has no unreachable source file', () => {
    const reached = reachable(SOURCES, ENTRIES);
    expect(OURS.map((source) => source.path).filter((path) => !reached.has(path))).toEqual([]);
  });

  it(`has no function over ${FUNCTION_LINES_MAX} lines`, () => {
    expect([...SOURCES.values()].flatMap(tooLong)).toEqual([]);
  });

  it('contains no forbidden text', () => {
    expect(FILES.flatMap((path) => forbiddenText(path, textOf(path)))).toEqual([]);
  });

  it('has pages that link only to files and headings that exist', () => {
    expect(PAGES.flatMap((path) => deadLinks(path, textOf(path), [...FILES, 'LICENSE'], textOf))).toEqual([]);
  });

  it('has no table row over 200 characters; prose belongs in lists', () => {
    expect(PAGES.filter((path) => /^ *\|.{200}/m.test(textOf(path)))).toEqual([]);
  });

  it('names only source files that exist, in pages and comments', () => {
    const texts = [...PAGES, ...OURS.map((source) => source.path)].map(
      (path) => [path, textOf(path)] as const,
    );
    expect(texts.flatMap(([path, text]) => missingFiles(path, text, FILES))).toEqual([]);
  });

  it('has no folder with a meaningless name, and no barrel', () => {
    const folders = new Set(FILES.flatMap((path) => dirname(path).split('/')));
    expect(FORBIDDEN_FOLDERS.filter((name) => folders.has(name))).toEqual([]);
    const barrels = [...SOURCES.keys()].filter((path) => basename(path, '.ts') === 'index');
    expect(barrels).toEqual([...PUBLIC_ENTRIES].sort());
  });
});

describe('its rules can fail', () => {
  const source = (path: string, text: string): Source => parseSource(path, text);

  it.each([
    [
      'src/lock/slot.ts',
      "import { readFileSync } from 'node:fs'; import { WorkerLoop } from '../worker/loop.ts';",
      1,
    ],
    ['src/worker/loop.ts', "import type { Front } from '../api/front.ts';", 1],
    ['src/worker/loop.ts', "import { openStore } from '../storage/open.ts';", 1],
    ['src/worker/thread.ts', "import { openStore } from '../storage/open.ts';", 0],
    ['src/api/a.ts', "export { WorkerLoop } from '../worker/loop.ts';", 1],
    ['src/api/a.ts', "import { Op } from '../platform/op.ts'; import { x } from './x.ts';", 0],
    ['src/api/a.ts', "const loop = await import('../worker/loop.ts');", 1],
    ['src/platform/op.ts', "import { LIMITS } from './limits.ts';", 1],
    ['src/unlisted/file.ts', "import { LIMITS } from '../platform/limits.ts';", 1],
  ])('direction: %s %s', (path, text, wrong) => {
    expect(wrongImports([source(path, text)])).toHaveLength(wrong);
  });

  it('a rule that allows an upward import', () => {
    const table = { 'storage/slots': ['platform', 'storage', 'worker/channel'], unlisted: ['api'] };
    expect(upwardRules(table)).toEqual(['storage/slots → worker/channel', 'unlisted → api']);
  });

  it('the layers of the worker', () => {
    const sources = [
      source('src/worker/ops/a/x.ts', "import type { B } from '../b/x.ts'; import '../../term/term.ts';"),
      source('src/worker/ops/b/y.ts', "import '../a/y.ts'; import type { C } from '../../ownership/c.ts';"),
    ];
    expect(upwardIn('worker', sources)).toEqual(['src/worker/ops/b/y.ts → src/worker/ownership/c.ts']);
    expect(cycleInFolder(sources)).toEqual(['src/worker/ops/a', 'src/worker/ops/b', 'src/worker/ops/a']);
  });

  it('cycles', () => {
    const sources = [
      source('src/worker/a.ts', "import { b } from './b.ts';"),
      source('src/worker/b.ts', "import type { C } from './c.ts';"),
      source('src/worker/c.ts', "export * from './a.ts';"),
    ];
    const cycle = findCycle(new Map(sources.map((one) => [one.path, one])));
    expect(cycle).toEqual(['src/worker/a.ts', 'src/worker/b.ts', 'src/worker/c.ts', 'src/worker/a.ts']);
  });

  it('dead links, and references to missing files', () => {
    const read = (): string => '## Etcd, and more\n';
    const page =
      '[a](b.md#etcd-and-more) [c](b.md#gone) [d](d.md) [e](https://example.org/d.md) [f](../src/)';
    expect(deadLinks('docs/a.md', page, ['docs/b.md', 'src/op.ts'], read)).toEqual([
      'docs/a.md ](b.md#gone)',
      'docs/a.md ](d.md)',
    ]);
    const comment = '// worker/term.ts, src/worker/term.ts and worker/gone.ts';
    expect(missingFiles('src/a.ts', comment, ['src/worker/term.ts'])).toEqual([
      'src/a.ts names worker/gone.ts',
    ]);
  });

  it('dead files; the entry points of threads count as used', () => {
    const sources = [
      source(
        'src/main.ts',
        "const worker = new URL('./worker/worker.ts', import.meta.url); import './x.ts';",
      ),
      source('src/x.ts', 'new Worker(new URL(`./keeper${extname(import.meta.url)}`, import.meta.url));'),
      source('src/worker/worker.ts', "import { a } from './a.ts';"),
      source('src/worker/a.ts', ''),
      source('src/worker/dead.ts', "import { a } from './a.ts';"),
    ];
    const reached = reachable(new Map(sources.map((one) => [one.path, one])), ['src/main.ts']);
    expect(reached.has('src/keeper.ts')).toBe(true);
    expect(sources.map((one) => one.path).filter((path) => !reached.has(path))).toEqual([
      'src/worker/dead.ts',
    ]);
  });

  it('direction between benchmarks and the load driver', () => {
    const wrong = [
      source(
        'loadtest/a.ts',
        "import { b } from '../bench/b.ts'; import { c } from '../harness/servers/c.ts';",
      ),
      source('bench/b.ts', "import { a } from '../loadtest/a.ts'; import { d } from '../test/lock/d.ts';"),
    ];
    expect(wrongProgramImports(wrong)).toEqual([
      'loadtest/a.ts → bench/b.ts',
      'loadtest/a.ts → harness/servers/c.ts',
      'bench/b.ts → test/lock/d.ts',
    ]);
  });

  it('layers of the benchmarks', () => {
    const wrong = [
      source('bench/system/a.ts', "import '../load/b.ts'; import '../runner/c.ts'; import './d.ts';"),
      source('bench/slo/e.ts', "import '../costs/f.ts';"),
      source('bench/g.ts', ''),
      source('bench/costs/api/h.ts', "import '../cache/i.ts';"),
      source('bench/costs/cache/j.ts', "import '../api/k.ts';"),
    ];
    expect(upwardInBench(wrong)).toEqual([
      'bench/system/a.ts → bench/load/b.ts',
      'bench/slo/e.ts → bench/costs/f.ts',
      'bench/g.ts has no layer',
    ]);
    expect(cycleInFolder(wrong)).toEqual(['bench/costs/api', 'bench/costs/cache', 'bench/costs/api']);
  });

  it('dead programs; a program that another one starts counts as used', () => {
    const sources = [
      source('bench/run.ts', "new URL('../loadtest/main.js', import.meta.url); import 'used';"),
      source('loadtest/main.ts', ''),
      source('bench/services/used.d.ts', ''),
      source('bench/services/unused.d.ts', ''),
      source('bench/front.ts', "import './front-load.ts';"),
      source('bench/front-load.ts', ''),
      source('bench/tried.ts', ''),
      source('test/bench/a.test.ts', "import '../../bench/tried.ts';"),
    ];
    const commands = programsIn('"bench": "node bench/run.ts", see bench/front.ts');
    const programs = sources.filter(({ path }) => !path.startsWith('test/'));
    expect(deadPrograms(new Map(sources.map((one) => [one.path, one])), programs, commands)).toEqual([
      'bench/services/unused.d.ts',
      'bench/front.ts',
      'bench/front-load.ts',
    ]);
  });

  it('function lengths; test suites are exempt', () => {
    const body = '\n'.repeat(FUNCTION_LINES_MAX);
    expect(tooLong(source('a.ts', `export function long() {${body}}\n`))).toHaveLength(1);
    expect(tooLong(source('a.ts', `class A { long() {${body}} }\n`))).toHaveLength(1);
    expect(tooLong(source('a.ts', `const long = () => {${body.slice(1)}};\n`))).toHaveLength(0);
    expect(tooLong(source('a.ts', `describe('a', () => {it('b');${body}});\n`))).toHaveLength(0);
    expect(tooLong(source('a.ts', `onEachStore(() => {test.each([1])('b');${body}});\n`))).toHaveLength(0);
    expect(tooLong(source('a.ts', `it('a', () => {${body}});\n`))).toHaveLength(1);
  });

  it.each([
    `// ${'TO'}DO later`,
    `const folder = '${'/tm'}p/holdfast';`,
    `"resol${'ved'}": "https://example.org/a.tgz"`,
    `it.${'on'}ly('a', () => {});`,
    `describe.${'sk'}ip('a', () => {});`,
  ])('text: %s', (text) => {
    expect(forbiddenText('a.ts', `\n${text}\n`)).toHaveLength(1);
  });
});
