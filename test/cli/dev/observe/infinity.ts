/** Reads Holdfast's responses as Grafana's Infinity data source does for the panels in deploy/grafana. */
import { execFileSync } from 'node:child_process';
import { provideTool } from '../../../../harness/servers/programs/table.ts';

export interface InfinityTarget {
  readonly url: string;
  /** With `backend`, `root_selector` is a path. With `jq-backend`, it is a jq program. */
  readonly parser: 'backend' | 'jq-backend';
  readonly root_selector: string;
  readonly columns: readonly {
    readonly selector: string;
    readonly text: string;
    readonly type: 'string' | 'number' | 'timestamp_epoch';
  }[];
}

export type Row = Readonly<Record<string, unknown>>;

/** Returns the rows that a panel shows, keyed by column name. */
export async function queryInfinity(service: string, target: InfinityTarget): Promise<Row[]> {
  const response = await fetch(`${service}${target.url}`);
  const text = await response.text();
  if (!response.ok) throw new Error(`${target.url}: ${text}`);
  const root =
    target.parser === 'jq-backend'
      ? JSON.parse(
          execFileSync((await provideTool('jq')).path, ['-c', target.root_selector], {
            input: text,
            encoding: 'utf8',
          }),
        )
      : at(JSON.parse(text), target.root_selector);
  return (root as unknown[]).map((row) =>
    Object.fromEntries(target.columns.map(({ selector, text }) => [text, at(row, selector)])),
  );
}

/** @param path such as `holders.0.owner` */
function at(value: unknown, path: string): unknown {
  return path.split('.').reduce<any>((inner, key) => inner?.[key], value);
}
