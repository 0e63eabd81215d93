/** What each term and gateway records about the formats that its process reads (docs/internals/journal.md, "Versions"). */

/** The newest version of each format. */
export interface Formats {
  readonly [format: string]: number | undefined;
  /** The cluster record. Missing in the previous release. */
  readonly cluster?: number;
}

export const PREVIOUS_RELEASE = '0.11.0';
/** The `format` of a cluster record on which the previous release does not start. */
export const CLUSTER_FORMAT = 4;

/** This version looks only at `cluster`. The previous release writes older formats unless it finds all the others. */
export const READABLE_FORMATS: Formats = {
  journal: 1,
  checkpoint: 1,
  records: 1,
  moves: 1,
  forwards: 1,
  lost: 1,
  ttls: 1,
  claims: 2,
  groups: 1,
  placement: 1,
  sessions: 1,
  cluster: CLUSTER_FORMAT,
};
