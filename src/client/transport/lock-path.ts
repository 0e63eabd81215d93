/**
 * Names in paths. A proxy may decode a path, merge its slashes, resolve its dots or change its case, and the service
 * then sees the name of another lock. Responses repeat the name that it saw.
 */
import { quote } from '../errors.ts';

/** A lone surrogate has no UTF-8. It becomes the replacement character, as on a WebSocket. */
export function wellFormed(name: string): string {
  return name.replace(/\p{Cs}/gu, '\ufffd');
}

export function lockPath(name: string): string {
  return `/v1/locks/${encodeURIComponent(wellFormed(name))}`;
}

/** Whether no normalization of a path changes this name. */
export function isPlainName(name: string): boolean {
  return /^[a-z0-9_-]+$/.test(name);
}

export function changedPathMessage(url: string, name: string): string {
  return (
    `A proxy in front of ${url} changes the path of the lock ${quote(name)}. Nothing was done. ` +
    'Make it pass paths on unchanged, as deploy/nginx/nginx.conf does.'
  );
}
