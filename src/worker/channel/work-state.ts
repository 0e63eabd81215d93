/** Whether a worker or process can decide ops. Of several shards or workers, the highest state counts. */
export const WorkState = {
  /** It has no slots, or their shard has not responded for as long as an outage. */
  down: 0,
  /** A commit is overdue, and nothing is decided until it returns. */
  stalled: 1,
  working: 2,
} as const;
