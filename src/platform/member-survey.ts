/** How the members of a replicated shard are doing. Storage finds it out, and the front reports it. */
export interface MemberStates {
  /** By address: why it doesn't serve. Empty if no member responds, because the fault may then be this process's. */
  readonly down: ReadonlyMap<string, string>;
  /** Such as `NOSPACE`. */
  readonly alarms: readonly string[];
}

export interface MemberSurvey {
  /** Asks every member. Calls must not overlap. */
  ask(): Promise<MemberStates>;
  close(): void;
}
