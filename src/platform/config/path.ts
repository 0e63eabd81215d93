/**
 * Paths and addresses in settings. `~` and variables are not expanded: a shell
 * expands them, but `--data=~/locks`, a container's environment or a YAML file
 * passes them on unchanged.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { ConfigError, shownSetting } from './error.ts';
import { isSecretSetting, looksLikePath } from './redact.ts';

/** Finds variables that other programs would replace: `$VAR`, `${VAR}` and `$(VAR)` of Kubernetes. */
export function hasVariable(text: string): boolean {
  return /\$(?:\w|\{|\()/.test(text);
}

/**
 * Returns the absolute path. A path with `~` or a variable is accepted only if a
 * file or folder with exactly that name exists. Otherwise Holdfast would create
 * a folder called `~`.
 *
 * @param folder what a relative path is relative to
 * @param setting the setting's name, for messages ("--data")
 * @throws ConfigError
 */
export function absolutePath(path: string, folder: string, setting: string): string {
  const absolute = resolve(folder, path);
  const isForShell = path.startsWith('~') || hasVariable(path);
  if (isForShell && !existsSync(absolute)) {
    throw new ConfigError(
      `${setting} is ${shownSetting(setting, path)}; allowed: a literal path, since ~ and variables are not expanded`,
    );
  }
  // Later errors quote the path, which may be the secret that the file should hold. The files of a
  // shard may be on another machine, so `checkReadable` deals with those.
  const isLocalSecret = isSecretSetting(setting) && !setting.endsWith('.passwordFile');
  if (isLocalSecret && !looksLikePath(path) && !existsSync(absolute)) {
    throw new ConfigError(
      `${setting} is ${shownSetting(setting, path)}; allowed: the path of a file that exists`,
    );
  }
  return absolute;
}
