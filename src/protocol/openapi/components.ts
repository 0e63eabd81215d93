/** The named schemas of the OpenAPI document. Routes refer to request and response bodies by these names. */
import * as z from 'zod';
import { claim, session } from '../claim-fields.ts';
import * as jobs from './job-schemas.ts';
import * as schemas from './schemas.ts';

export const COMPONENTS = {
  AcquireBody: schemas.acquireBody,
  RenewBody: schemas.renewBody,
  AdoptBody: schemas.adoptBody,
  VerifyBody: schemas.verifyBody,
  BatchBody: schemas.batchBody,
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
  Verdict: schemas.verdict,
  Released: schemas.released,
  Session: session.extend({ forced: schemas.forced }),
  BatchResults: schemas.batchResults,
  PlanBody: schemas.planBody,
  ShardsBody: schemas.shardsBody,
  ResumeBody: schemas.resumeBody,
  ShardsPlanned: schemas.shardsPlanned,
  RestoredBody: schemas.restoredBody,
  LostBody: schemas.lostBody,
  ShardRestored: schemas.shardRestored,
  ShardsStatus: schemas.shardsStatus,
  Events: schemas.events,
  Caller: schemas.caller,
  Report: schemas.report,
  Problem: schemas.problem,
} as const;

export type Component = keyof typeof COMPONENTS;

/** Request bodies that may be omitted, because `{}` is valid. */
export const OPTIONAL_BODIES: readonly Component[] = [
  'AcquireBody',
  'RenewBody',
  'SessionBody',
  'ResumeBody',
];

export function jsonSchema(schema: z.ZodType): object {
  const { $schema: _, ...rest } = z.toJSONSchema(schema, { io: 'input' });
  return rest;
}
