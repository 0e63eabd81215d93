/**
 * The window of releases that run together (docs/internals/journal.md, "Versions"). A release with new formats names
 * its predecessor here, and raises `CLUSTER_FORMAT` by one.
 */

export const PREVIOUS_RELEASE = '0.15.0';
/** The `format` of a cluster record on which the previous release does not start. */
export const CLUSTER_FORMAT = 8;
export const PREVIOUS_FORMAT = CLUSTER_FORMAT - 1;
/** The format of 0.12.0, the first release with a gate. Its marks have no number. */
export const FIRST_GATED_FORMAT = 4;

/** What each term and gateway records about its process. */
export interface Formats {
  /** The highest format of the cluster record on which it starts. Missing before 0.12.0. */
  readonly cluster?: number;
}

export const READABLE_FORMATS: Formats = { cluster: CLUSTER_FORMAT };
