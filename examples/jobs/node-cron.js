// Sends an hourly report from one of several replicas. node-cron 4 logs the error of a run that fails.
import { once } from 'node:events';
import { Holdfast } from 'holdfast-client';
import cron from 'node-cron';
import { sendReport } from './report.js';

const holdfast = Holdfast.fromEnv();
const task = cron.schedule(
  '0 * * * *',
  ({ date }) => holdfast.once('report', date.toISOString(), {}, (lock) => sendReport(date, lock.signal)),
  { timezone: 'UTC' },
);

// Ends a standby, and lets a running report finish.
await once(process, 'SIGTERM');
await task.stop();
await holdfast.close({ graceMs: 60_000 });
