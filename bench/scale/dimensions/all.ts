/** All dimensions, in the order in which they are measured. */
import { batch } from './batch.ts';
import { clients } from './clients.ts';
import { contention } from './contention.ts';
import { distance } from './distance.ts';
import { etcdSettings } from './etcd-settings.ts';
import { held } from './held.ts';
import { hotNames } from './hot-names.ts';
import { idle } from './idle.ts';
import { workers } from './workers.ts';
import { processes } from './processes.ts';
import { rate } from './rate.ts';
import { shards } from './shards.ts';
import type { Dimension } from '../point.ts';

export const DIMENSIONS: readonly Dimension[] = [
  ...[
    idle,
    rate,
    batch,
    clients,
    shards,
    workers,
    processes,
    contention,
    hotNames,
    distance,
    etcdSettings,
    held,
  ],
];
