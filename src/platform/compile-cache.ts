/**
 * Node's cache of compiled code, which shortens every start. Node runs whatever the cache contains, so it
 * is used only in a folder that no other user can change. Without one, everything works, and starts more slowly.
 *
 * The command loads this file before its bundle (tools/bundle.js). Importing one of Node's modules would also load
 * all its lazy parts.
 */
const fs = process.getBuiltinModule('node:fs');
const { dirname, isAbsolute, join } = process.getBuiltinModule('node:path');
const { enableCompileCache, getCompileCacheDir } = process.getBuiltinModule('node:module');

/** Each installation has a cache of a few MB for each version of Node. A new one deletes the oldest. */
const CACHES_MAX = 8;

const WRITABLE_BY_OTHERS = 0o022;
const STICKY = 0o1000;

/** Sets no variable, so child processes inherit nothing. */
export function useCompileCache(): void {
  try {
    const { ino, ctimeMs } = fs.statSync(import.meta.filename);
    const folder = privateCacheFolder(process.env, `${process.version}-${ino}-${ctimeMs}`);
    if (folder !== undefined) enableCompileCache(folder);
  } catch {
    // The disk is read-only or full, or the home folder doesn't exist.
  }
}

/**
 * Creates `holdfast/compiled/NAME` in the user's cache folder. Returns undefined if that belongs to somebody else,
 * as under `sudo -E`, or if somebody else could replace it.
 *
 * @throws an error of `node:fs`
 */
export function privateCacheFolder(env: NodeJS.ProcessEnv, name: string): string | undefined {
  const [base = '', ...below] = env['XDG_CACHE_HOME'] ? [env['XDG_CACHE_HOME']] : [env['HOME'], '.cache'];
  if (!isAbsolute(base)) return undefined;
  let folder = base;
  for (const part of [...below, 'holdfast', 'compiled', name]) {
    const parent = fs.realpathSync.native(folder);
    folder = join(parent, part);
    if (fs.existsSync(folder)) continue;
    if (!isOwn(parent)) return undefined;
    if (part === name) deleteOldest(parent);
    fs.mkdirSync(folder, { recursive: true, mode: 0o700 });
  }
  folder = fs.realpathSync.native(folder);
  return isOwn(folder) ? folder : undefined;
}

/** Returns whether only this user, or root, can change what the path leads to. It has no symbolic links. */
function isOwn(path: string): boolean {
  const user = process.geteuid?.();
  const own = fs.statSync(path);
  if (own.uid !== user || own.mode & WRITABLE_BY_OTHERS) return false;
  while (path !== dirname(path)) {
    path = dirname(path);
    const { uid, mode } = fs.statSync(path);
    if ((uid !== user && uid !== 0) || (mode & WRITABLE_BY_OTHERS && !(mode & STICKY))) return false;
  }
  return true;
}

function deleteOldest(folder: string): void {
  const paths = fs.readdirSync(folder).map((name) => join(folder, name));
  const newestFirst = paths.toSorted((a, b) => fs.statSync(b).mtimeMs - fs.statSync(a).mtimeMs);
  for (const path of newestFirst.slice(CACHES_MAX - 1)) fs.rmSync(path, { recursive: true, force: true });
}

/** Returns the variables for a thread that shares this thread's cache. */
export function threadEnvironment(): NodeJS.ProcessEnv {
  const folder = getCompileCacheDir();
  return folder === undefined ? process.env : { ...process.env, NODE_COMPILE_CACHE: folder };
}
