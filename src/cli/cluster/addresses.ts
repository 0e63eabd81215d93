/** Updates the addresses of etcd's members in the files of one machine, in the cluster's folder or in /etc/holdfast. */
import { join } from 'node:path';
import { visit } from 'yaml';
import { readText } from '../../platform/config/text-file.ts';
import { parseYaml } from '../../platform/config/yaml.ts';
import { replaceFile } from '../../storage/owned-files.ts';
import { FILES } from './machine-files.ts';
import { type Machine, membersText, parseMembers, urlOf } from './machines.ts';
import { setVariables, variablesIn } from './variables.ts';

/**
 * Returns the members whose address it has changed. Members and shards that the operator has added stay.
 *
 * @throws ConfigError
 */
export async function updateAddresses(folder: string, members: readonly Machine[]): Promise<Machine[]> {
  const etcdEnv = join(folder, FILES.etcdEnv);
  const before = parseMembers(variablesIn(etcdEnv)['MEMBERS'] ?? '');
  const after = before.map((old) => members.find(({ name }) => name === old.name) ?? old);
  const moved = after.filter(({ host }, i) => host !== before[i].host);
  if (moved.length === 0) return [];
  const endpoints = new Map(before.map((old, i) => [urlOf(old, 'etcd'), urlOf(after[i], 'etcd')]));
  // MEMBERS is last, because a repeated command finds the old addresses there.
  await replaceEndpoints(join(folder, FILES.shards), endpoints);
  await setVariables(etcdEnv, { MEMBERS: membersText(after) });
  return moved;
}

/** Edits only the values, because writing the document anew would change the operator's layout. */
async function replaceEndpoints(path: string, endpoints: ReadonlyMap<string, string>): Promise<void> {
  const what = 'the shards file';
  const text = readText(path, what);
  let [edited, end] = ['', 0];
  visit(parseYaml(text, path, what), {
    Scalar(_, { value, range }) {
      if (typeof value !== 'string' || !range) return;
      // One string can list several endpoints.
      const next = value.replaceAll(/[^\s,]+/g, (url) => endpoints.get(url) ?? url);
      if (next === value) return;
      // A block scalar's range includes its line end.
      edited += text.slice(end, range[0]) + JSON.stringify(next) + (text[range[1] - 1] === '\n' ? '\n' : '');
      end = range[1];
    },
  });
  await replaceFile(path, edited + text.slice(end));
}
