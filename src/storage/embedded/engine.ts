/** The properties of embedded shards, and the advice that operators get about them. */
import type { Engine } from '../store.ts';

export const EMBEDDED_ENGINE: Engine = {
  isShared: false,

  emptyStoreAdvice: (shard) =>
    `or the data folder is wrong. Correct --data, or restore a copy of the folder ${shard} in it. ` +
    'If the shard had no slots, delete its lines from the shards file, start, and run holdfast shards apply',

  spaceName: 'disk',
  fullWarning:
    'the disk is full: no lock of this shard can be granted or released until space is freed: ' +
    'docs/operating/shards.md, "Disk space"',
};
