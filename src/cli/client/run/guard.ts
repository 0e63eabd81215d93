/**
 * A separate process that ends the command in time when `holdfast run` can't, because `holdfast run` was
 * killed, is stopped, or gets no CPU time. The guard reads orders from its standard input, one JSON object
 * per line. The last order stays in force after the input has ended. The guard exits when both the input and
 * the command have ended.
 */
import { constants, setPriority } from 'node:os';
import { createInterface } from 'node:readline';
import { Descendants } from './descendants.ts';
import type { GuardOrder } from './guarding.ts';
import { TimeLimit } from './time-limit.ts';

const POLL_MS = 250;

const descendants = new Descendants();
const timeLimit = new TimeLimit(descendants);
let isMarked = false;
let isAlone = false;

try {
  // The guard must meet its deadlines on a busy machine, too.
  setPriority(constants.priority.PRIORITY_HIGH);
} catch {
  // Only privileged users may raise a priority.
}

const lines = createInterface({ input: process.stdin });
lines.on('line', (line) => {
  const { lineage, limit } = JSON.parse(line) as GuardOrder;
  isMarked = lineage.mark !== undefined;
  descendants.add(lineage);
  timeLimit.set(limit);
});
lines.on('close', () => (isAlone = true));

setInterval(() => {
  // Without a mark, an orphan is found only if it was seen while its parent lived.
  if (isMarked && !isAlone) return;
  if (descendants.list().length === 0 && isAlone) process.exit();
}, POLL_MS);
