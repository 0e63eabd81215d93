/** Describes the machine on which a measurement ran. */
import { readFileSync, statfsSync } from 'node:fs';
import { arch, cpus, loadavg, release, totalmem, type } from 'node:os';
import { resolve, sep } from 'node:path';

/** @param folder the data folder, whose filesystem is reported */
export function machine(folder: string): [name: string, value: string][] {
  const models = new Set(cpus().map((cpu) => cpu.model.trim()));
  const { bsize, blocks, bavail } = statfsSync(folder);
  const { versions } = process;
  return [
    ['processor', [...models].join(', ') || arch()],
    ['cores', String(cpus().length)],
    ['memory', gibibytes(totalmem())],
    ['system', [distribution(), `${type()} ${release()}`, arch()].filter((part) => part !== '').join(', ')],
    ['virtual machine', /^flags\s*:.*\bhypervisor\b/m.test(textOf('/proc/cpuinfo')) ? 'yes' : 'not known'],
    ['filesystem of the data', filesystemOf(folder)],
    ['disk', `${gibibytes(bsize * bavail)} free of ${gibibytes(bsize * blocks)}`],
    ['Node', `v${versions.node} (V8 ${versions.v8}, libuv ${versions.uv})`],
    ['load average at start (1 min)', loadavg()[0].toFixed(2)],
  ];
}

/** "2 cores of …". */
export function processors(): string {
  return `${cpus().length} cores of ${cpus()[0].model.trim()}`;
}

/** Describes the mount that contains the folder: "ext4 on /dev/vda, relatime". */
function filesystemOf(folder: string): string {
  const path = resolve(folder);
  let best = { at: '', shown: 'not known' };
  for (const line of textOf('/proc/self/mountinfo').split('\n')) {
    const [left, right] = line.split(' - ');
    if (right === undefined) continue;
    const fields = left.split(' ');
    const at = fields[4].replaceAll('\\040', ' ');
    const [kind, device] = right.split(' ');
    const isAbove = path === at || path.startsWith(at.endsWith(sep) ? at : at + sep);
    if (isAbove && at.length >= best.at.length) best = { at, shown: `${kind} on ${device}, ${fields[5]}` };
  }
  return best.shown;
}

function distribution(): string {
  return /^PRETTY_NAME="?([^"\n]*)/m.exec(textOf('/etc/os-release'))?.[1] ?? '';
}

/** Returns '' if the file does not exist, as on systems other than Linux. */
function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

function gibibytes(bytes: number): string {
  return `${(bytes / 2 ** 30).toFixed(1)} GiB`;
}
