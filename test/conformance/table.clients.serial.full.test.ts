/**
 * Crosses the clients' features with the conditions that they meet, in every language that has the feature.
 * table/invariants.ts has what must hold in each cell. Select cells with `-t`, such as `-t 'shard down.* Go'`.
 */
import { beforeAll, describe, expect, test } from 'vitest';
import { etcdMissing } from '../servers/missing/etcd.ts';
import { buildDrivers, type Language, LANGUAGES } from './driver.ts';
import { Cell } from './table/cell.ts';
import * as conditions from './table/conditions.ts';
import * as features from './table/features.ts';
import { type Expected, type Fate, Invariants } from './table/invariants.ts';
import { Service } from './table/service.ts';

const FEATURES = {
  'a waiting group': features.group,
  'a queue beyond 1,000': features.longQueue,
  'a watch': features.watch,
  'a new session': features.newSession,
  'direct routing': features.directRouting,
};

type FeatureName = keyof typeof FEATURES;

interface Row extends Expected {
  readonly condition: conditions.Condition;
  /** The features with another fate. */
  readonly except?: Partial<Record<FeatureName, Fate>>;
}

const TABLE: Record<string, Row> = {
  'one shard down': {
    condition: conditions.shardDown,
    fate: 'postponed',
    errors: ['unavailable', 'shard_unavailable', 'outcome_unknown', 'moving'],
    losesContact: true,
    servesOthers: true,
  },
  'a rate limit': {
    condition: conditions.rateLimit,
    fate: 'served',
    errors: ['rate_limited'],
    servesOthers: true,
  },
  'a full service': {
    condition: conditions.fullService,
    fate: 'postponed',
    except: { 'a watch': 'resumed' },
    errors: ['unavailable', 'overloaded'],
    servesOthers: false,
  },
  'a reconnect': { condition: conditions.reconnect, fate: 'served', errors: [], servesOthers: true },
  'the service gone for good': {
    condition: conditions.goneForGood,
    fate: 'stranded',
    errors: ['unavailable'],
    losesContact: true,
    servesOthers: false,
  },
  'close()': { condition: conditions.close, fate: 'closed', errors: ['closed'], servesOthers: false },
};

interface Column {
  readonly title: string;
  readonly feature: FeatureName;
  readonly language: Language;
  readonly isMissing: boolean;
}

const COLUMNS: Column[] = (Object.keys(FEATURES) as FeatureName[]).flatMap((feature) =>
  LANGUAGES.filter(({ language }) => language === 'TypeScript' || !FEATURES[feature].isDirect).map((one) => ({
    ...one,
    feature,
    title: `${feature}, in ${one.language}`,
  })),
);

/** Plays the cells of a row together. Returns the violations of each. */
async function play(row: Row, columns: readonly Column[]): Promise<Map<Column, string[]>> {
  const ids = columns.map((_, i) => `cell-${i}`);
  const service = await Service.create(ids);
  const cells: Cell[] = [];
  try {
    const course = await row.condition(service);
    const all = columns.map(({ feature, language }, i) => {
      cells.push(new Cell(ids[i], service, language));
      return new Invariants(cells[i], FEATURES[feature], { ...row, fate: row.except?.[feature] ?? row.fate });
    });
    await Promise.all(all.map((one) => one.prepare()));
    await Promise.all(all.map((one) => one.holdBystanders()));
    await Promise.all(all.map((one) => one.startExpiring()));
    await course.begin?.(cells);
    await Promise.all(all.map((one) => one.meanwhile(course)));
    await course.end?.();
    await Promise.all(all.map((one) => one.afterwards()));
    return new Map(columns.map((column, i) => [column, cells[i].violations]));
  } finally {
    await Promise.all(cells.map((cell) => cell.stop()));
    await service.stop();
  }
}

beforeAll(buildDrivers, 900_000);

describe.skipIf(etcdMissing).each(Object.entries(TABLE))('%s:', (_, row) => {
  let played: ReturnType<typeof play> | undefined;
  for (const column of COLUMNS) {
    test.skipIf(column.isMissing)(column.title, async ({ task }) => {
      // The first test of a row plays the cells of all that are selected.
      const titles = task.suite!.tasks.filter(({ mode }) => mode === 'run').map(({ name }) => name);
      played ??= play(
        row,
        COLUMNS.filter(({ title }) => titles.includes(title)),
      );
      const violations = (await played).get(column)!;
      expect(violations.length, violations.join('\n')).toBe(0);
    });
  }
});
