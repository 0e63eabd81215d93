/** `npm run lint:workflows`: checks the GitHub workflows. */
import { spawnSync } from 'node:child_process';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideTool } from '../../harness/servers/programs/table.ts';

const { path } = await provideTool('actionlint');
process.exitCode = spawnSync(path, { cwd: ROOT, stdio: 'inherit' }).status ?? 1;
