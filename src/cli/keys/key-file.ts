/**
 * Changes a keys file, and keeps its comments, its order and the other entries.
 *
 * The new content is written to a second file, which then replaces the old one
 * in one step. So a service that reads the keys sees either the old or the new
 * content. The second file is also the lock: while it exists, nobody else
 * changes the keys.
 */
import {
  chownSync,
  closeSync,
  fchmodSync,
  fsyncSync,
  openSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { Document, isScalar, visit, YAMLMap, YAMLSeq, type Node } from 'yaml';
import { ConfigError } from '../../platform/config/error.ts';
import { checkKeysFile, type KeyInput, readKeysFile } from '../../platform/config/access/keys.ts';
import { readText } from '../../platform/config/text-file.ts';
import { parseYaml, plainValue } from '../../platform/config/yaml.ts';
import { CommandError, Exit } from '../exit.ts';

const WHAT = 'the keys file';
const HEADER = ' API keys of Holdfast: holdfast keys create, list, revoke. Only hashes are kept here.';
const NEW_MODE = 0o600;
/** An existing file keeps its read permissions, but only its owner may write it. */
const KEPT_MODE = 0o644;

/** Adds an entry, and creates the file if there is none. Throws CommandError, ConfigError. */
export function addEntry(path: string, entry: KeyInput): void {
  change(path, true, (keys, document) => {
    keys.add(document.createNode(entry));
    return true;
  });
}

/**
 * Removes an entry. Returns false if no entry has this id.
 *
 * @throws CommandError, ConfigError
 */
export function removeEntry(path: string, id: string): boolean {
  return change(path, false, (keys, document) => {
    const { keys: values } = plainValue(document, path, WHAT) as { keys: KeyInput[] };
    const at = values.findIndex((value) => value.id === id);
    if (at < 0) return false;
    if (isReferenced(keys, keys.items[at] as Node)) expandAliases(keys, values, document);
    keys.delete(at);
    return true;
  });
}

/** Returns whether an alias in `keys` has the name of an anchor in `entry`. */
function isReferenced(keys: YAMLSeq, entry: Node): boolean {
  const anchors = new Set<string>();
  visit(entry, { Value: (_, { anchor }) => void (anchor !== undefined && anchors.add(anchor)) });
  let found = false;
  visit(keys, { Alias: (_, { source }) => void (found ||= anchors.has(source)) });
  return found;
}

/**
 * Copies into each entry the fields that it inherits from other entries (`*a`, `<<: *a`), so that no entry
 * depends on the one being removed.
 */
function expandAliases(keys: YAMLSeq, values: readonly KeyInput[], document: Document): void {
  keys.items.forEach((entry, i) => {
    if (!(entry instanceof YAMLMap)) return;
    entry.items = entry.items.filter(({ key }) => !(isScalar(key) && key.value === '<<'));
    for (const [name, value] of Object.entries(values[i])) {
      const field = entry.get(name, true) as Node | undefined;
      if (field === undefined || hasAlias(field)) entry.set(name, document.createNode(value));
    }
  });
}

function hasAlias(node: Node): boolean {
  let found = false;
  visit(node, { Alias: () => void (found = true) });
  return found;
}

/**
 * Runs `edit` on the list of keys and writes the file if it returns true, which
 * means that it changed something.
 */
function change(
  path: string,
  mayBeNew: boolean,
  edit: (keys: YAMLSeq, document: Document) => boolean,
): boolean {
  const target = realPath(path);
  const isNew = mayBeNew && statSync(target, { throwIfNoEntry: false }) === undefined;
  const fresh = `${target}.new`;
  const file = guarded(path, () => openFresh(fresh));
  let isDone = false;
  try {
    const document = isNew ? emptyDocument() : load(path);
    if (edit(keysOf(document), document)) {
      const text = document.toString({ lineWidth: 0 });
      checkKeysFile(plainValue(parseYaml(text, path, WHAT), path, WHAT), path);
      guarded(path, () => replace(file, fresh, target, text, isNew));
      isDone = true;
    }
  } finally {
    closeSync(file);
    if (!isDone) rmSync(fresh, { force: true });
  }
  return isDone;
}

/** Returns the target of a symbolic link, so that the link itself is kept. */
function realPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}

function openFresh(fresh: string): number {
  try {
    return openSync(fresh, 'wx', NEW_MODE);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    const message = `${fresh} exists: another command is changing the keys, or one was interrupted; in that case delete it`;
    throw new CommandError(Exit.unavailable, message, { cause: error });
  }
}

function emptyDocument(): Document {
  const document = new Document({ keys: [] });
  document.commentBefore = HEADER;
  return document;
}

function load(path: string): Document {
  readKeysFile(path);
  return parseYaml(readText(path, WHAT), path, WHAT);
}

function keysOf(document: Document): YAMLSeq {
  const keys = document.get('keys');
  if (!(keys instanceof YAMLSeq)) throw new ConfigError(`${WHAT} must have its list directly under keys:`);
  // A list written as `[]` would otherwise stay on one line for ever.
  keys.flow = false;
  return keys;
}

function replace(file: number, fresh: string, target: string, text: string, isNew: boolean): void {
  writeFileSync(file, text);
  if (!isNew) keepAccess(file, fresh, target);
  fsyncSync(file);
  renameSync(fresh, target);
  const folder = openSync(dirname(target), 'r');
  try {
    fsyncSync(folder);
  } finally {
    closeSync(folder);
  }
}

/** Keeps owner and read permissions, so that a service under another user can still read the file. */
function keepAccess(file: number, fresh: string, target: string): void {
  const { mode, uid, gid } = statSync(target);
  const own = statSync(fresh);
  if (own.uid !== uid || own.gid !== gid) chownSync(fresh, uid, gid);
  fchmodSync(file, mode & KEPT_MODE);
}

/** Turns errors of the operating system into a CommandError with one line. */
function guarded<T>(path: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    const { code, syscall, message } = error as NodeJS.ErrnoException;
    if (syscall === undefined) throw error;
    const isForbidden = code === 'EACCES' || code === 'EPERM' || code === 'EROFS';
    throw new CommandError(
      isForbidden ? Exit.forbidden : Exit.unavailable,
      `${path} cannot be written: ${code ?? message}`,
      { cause: error },
    );
  }
}
