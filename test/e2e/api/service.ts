/**
 * The service's contract with its clients, on one server with default settings. Starting a server takes
 * longer than most of these suites, so they share one. Each suite uses its own names, and the suites that
 * restart the server run last.
 */
import { describe } from 'vitest';
import { atomicBatches } from './atomic.ts';
import { errors } from './errors.ts';
import { events } from './events.ts';
import { retries } from './idempotency.ts';
import { jobs } from './jobs.ts';
import { listAndBatch } from './list-and-batch.ts';
import { mainJob } from './main-job.ts';
import { modes } from './modes.ts';
import { permitsAndDowngrades } from './permits-and-downgrades.ts';
import { process } from './process.ts';
import { restarts } from './restarts.ts';
import { sentOnce } from './sent-once.ts';
import { sessions } from './sessions.ts';
import { waiting } from './waiting.ts';
import { webSockets } from './websocket.ts';
import { expiry } from './expiry.ts';
import { waitersOverRestart } from './restart-waiters.ts';
import { onStore, type StoreName, type Suite } from '../stores.ts';

/** Tests that mostly wait for TTLs and measure no short times run concurrently. */
const TOGETHER = { concurrent: true };

export function describeService(store: StoreName): void {
  onStore('the service', store, sharedServer);
  onStore('waiters over a restart', store, waitersOverRestart);
}

const sharedServer: Suite = (stage) => {
  requests(stage);
  describe('the process', () => process(stage));
  describe('restarts', () => restarts(stage));
};

/** What holds for a server of any role. */
export const requests: Suite = (stage) => {
  // Runs first, before the other suites acquire so many locks that a worker only samples them.
  describe('listing and batches', () => listAndBatch(stage));
  describe('a lock over HTTP', TOGETHER, () => mainJob(stage));
  describe('modes', TOGETHER, () => modes(stage));
  describe('permits and downgrades', TOGETHER, () => permitsAndDowngrades(stage));
  describe('waiting for a lock', TOGETHER, () => waiting(stage));
  describe('expiry', TOGETHER, () => expiry(stage));
  describe('events', () => events(stage));
  describe('retries', () => retries(stage));
  describe('sessions', () => sessions(stage));
  describe('atomic batches', () => atomicBatches(stage));
  describe('jobs', () => jobs(stage));
  describe('WebSockets', () => webSockets(stage));
  describe('sentOnce', () => sentOnce(stage));
  describe('errors', () => errors(stage));
};
