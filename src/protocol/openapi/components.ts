/** The named schemas of the OpenAPI document. Routes refer to request and response bodies by these names. */
import { claim, session } from '../claim-fields.ts';
import * as jobs from './job-schemas.ts';
import * as keys from './key-schemas.ts';
import * as ops from './op-schemas.ts';
import * as schemas from './schemas.ts';
import { cancelled, cancelWaitBody, waits } from './wait-schemas.ts';

export const COMPONENTS = {
  AcquireBody: schemas.acquireBody,
  RenewBody: schemas.renewBody,
  AdoptBody: schemas.adoptBody,
  VerifyBody: schemas.verifyBody,
  AcquireRequest: ops.acquireRequest,
  RenewRequest: ops.renewRequest,
  ReleaseRequest: ops.releaseRequest,
  BatchBody: ops.batchBody,
  SessionBody: schemas.sessionBody,
  Claim: claim,
  LockState: schemas.lockState,
  LockList: schemas.lockList,
  Job: jobs.job,
  JobList: jobs.jobList,
  ResetBody: jobs.resetBody,
  SkipBody: jobs.skipBody,
  TopLocks: schemas.topLocks,
  TopHistory: schemas.topHistory,
  Waits: waits,
  CancelWaitBody: cancelWaitBody,
  Cancelled: cancelled,
  Verdict: schemas.verdict,
  Released: schemas.released,
  Session: session.extend({ forced: ops.forced }),
  BatchResults: ops.batchResults,
  PlanBody: schemas.planBody,
  ShardsBody: schemas.shardsBody,
  ResumeBody: schemas.resumeBody,
  ShardsPlanned: schemas.shardsPlanned,
  RestoredBody: schemas.restoredBody,
  LostBody: schemas.lostBody,
  ShardRestored: schemas.shardRestored,
  ShardsStatus: schemas.shardsStatus,
  KeyList: keys.keyList,
  CreateKeyBody: keys.createKeyBody,
  RevokeKeyBody: keys.revokeKeyBody,
  KeyChange: keys.keyChange,
  KeyRevoked: keys.keyRevoked,
  Events: schemas.events,
  Caller: schemas.caller,
  Report: schemas.report,
  Problem: schemas.problem,
} as const;

export type Component = keyof typeof COMPONENTS;
