/** Measures one row for main.ts, in a new process. The argument and the output are JSON. */
import { type LoopTask, measureLoop } from './closed-loop.ts';
import { type GrowthTask, measureGrowth } from './growth.ts';

// The input ends with the parent, after which the callers would wait for their servers for ever.
process.stdin.on('end', () => process.exit(1)).resume();
const task = JSON.parse(process.argv[2]) as LoopTask | GrowthTask;
const row = await ('library' in task ? measureLoop(task) : measureGrowth(task));
process.stdout.write(JSON.stringify(row), () => process.exit(0));
