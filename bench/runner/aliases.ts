/** Translates the scenario names and flags of earlier releases into today's. Pure. */
import { join } from 'node:path';
import { LATEST_RELEASE } from '../../harness/servers/release.ts';
import { THIS } from './versions.ts';

/** Gets the arguments of a scenario, and returns a whole command. Of two equal flags, the later one counts. */
type Alias = (args: string[]) => string[];

const FRONT_ROWS = 'holdfast,holdfast-1,holdfast-http,holdfast-json,node,node-1,node-http,nested-txn';
const FRONT_TIMES = '--runs 2 --seconds 3 --sweep-seconds 1 --warmup-seconds 1 --rate-seconds 0';

const ALIASES: Readonly<Record<string, Alias>> = {
  audit(args) {
    const at = args.findIndex(
      (arg, i) => arg.includes('@') && !/^--(json|workload|program)$/.test(args[i - 1]),
    );
    if (at < 0) return renamed('audit', 'settings', args);
    const pairs = args[at].split(',').map((mode) => mode.split(/@(.*)/));
    const modes = listOf(pairs.map(([mode]) => mode));
    const programs = listOf(pairs.map(([, folder = THIS]) => folder));
    return renamed('audit', 'settings', [...args.with(at, modes), '--program', programs]);
  },
  peers(args) {
    if (args.includes('--release')) {
      const flags = { '--runs': '--runs', '--seconds': '--seconds', '--warmup-seconds': '--warmup' };
      return renamed('peers', 'compare', ['--only', 'flood', ...translated(args, flags)]);
    }
    if (!args.includes('--fronts')) return ['peers', ...args];
    // `compare` has replaced the rows of 0.1.0, and `npm run load:http` those of the bare server.
    const rows = valueOf(args, '--only')
      ?.split(',')
      .filter((row) => !/^(release|hello)\b/.test(row));
    const rest = args.filter((arg, i) => arg !== '--fronts' && arg !== '--only' && args[i - 1] !== '--only');
    return ['peers', '--only', listOf(rows ?? []) || FRONT_ROWS, ...FRONT_TIMES.split(' '), ...rest];
  },
  rounds(args) {
    const baseline =
      valueOf(args, '--program')?.split(',')[0] ?? valueOf(args, '--release') ?? LATEST_RELEASE;
    const row = valueOf(args, '--ops') === '1' ? 'one-op' : 'steady';
    return renamed('rounds', 'compare', [
      baseline,
      '--only',
      row,
      ...translated(args, { '--turns': '--runs' }),
    ]);
  },
  client(args) {
    const flags = { '--callers': '--callers', '--seconds': '--seconds', '--runs': '--runs' };
    return renamed('client', 'clients', ['--only', 'TypeScript', '--no-redis', ...translated(args, flags)]);
  },
  secured: (args) => securedCommand('secured', args),
  rates: (args) => securedCommand('rates', args),
  standby(args) {
    const at = args.findIndex((arg, i) => !arg.startsWith('-') && !args[i - 1]?.startsWith('--'));
    const variants = args[at]?.split(',') ?? [];
    const settings: string[] = variants.filter((variant) => variant === 'on' || variant === 'off');
    if (settings.length === variants.length) return ['standby', ...args];
    const programs = listOf(variants.map((variant) => (settings.includes(variant) ? THIS : variant)));
    return ['standby', ...args.with(at, listOf(settings) || 'on'), '--program', programs];
  },
  sessions: (args) => ['sessions', ...replaced(args, '--against', (other) => `${THIS},${other}`)],
  overload: (args) => ['overload', ...replaced(args, '--against', (other) => `${THIS},${other}`)],
  idle(args) {
    const rest = args.filter((arg) => arg !== '--no-release');
    return ['idle', ...replaced(rest, '--release', (release) => `${release},${THIS}`)];
  },
  held: (args) => [
    'held',
    ...args.flatMap((arg) => (arg === '--release' ? ['--program', LATEST_RELEASE] : arg)),
  ],
};

/** Returns the scenario and its arguments, which are unchanged unless they use an earlier name or flag. */
export function currentCommand(name: string, args: readonly string[]): string[] {
  if (!Object.hasOwn(ALIASES, name)) return [name, ...args];
  const split = args.flatMap((arg) => /^(--[\w-]+)=(.*)$/s.exec(arg)?.slice(1) ?? arg);
  const command = ALIASES[name](split);
  return command.join() === [name, ...split].join() ? [name, ...args] : command;
}

/** The results stay in the file of the earlier name. */
function renamed(from: string, to: string, args: readonly string[]): string[] {
  return [
    to,
    ...args,
    ...(args.includes('--json') ? [] : ['--json', join('reports', 'bench', `${from}.json`)]),
  ];
}

function securedCommand(name: string, args: string[]): string[] {
  const at = args.findIndex((arg, i) => !arg.startsWith('-') && args[i - 1] !== '--json');
  const flags = args.filter((_, i) => i !== at);
  return renamed(name, 'settings', [
    '66667',
    '12',
    args[at] ?? '3',
    'off,secured',
    '--workload',
    'client-example',
    ...flags,
  ]);
}

/** Replaces a flag that names another version with `--program`. */
function replaced(args: string[], flag: string, programs: (value: string) => string): string[] {
  const at = args.indexOf(flag);
  return at < 0 || at === args.length - 1 ? args : args.toSpliced(at, 2, '--program', programs(args[at + 1]));
}

/** Keeps only these flags, under their new names, and those that every scenario has. */
function translated(args: readonly string[], names: Readonly<Record<string, string>>): string[] {
  const flags = Object.entries({ ...names, '--json': '--json' }).filter(([old]) => valueOf(args, old));
  const help = args.filter((arg) => arg === '--help' || arg === '-h');
  return [...flags.flatMap(([old, name]) => [name, valueOf(args, old)!]), ...help];
}

function valueOf(args: readonly string[], flag: string): string | undefined {
  return args.includes(flag) ? args[args.lastIndexOf(flag) + 1] : undefined;
}

function listOf(values: readonly string[]): string {
  return [...new Set(values)].join(',');
}
