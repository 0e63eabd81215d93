import { expect, test } from 'vitest';
import type { UpgradeReport } from '../../../harness/network/upgrade.ts';
import { runCase, sandboxMissing } from './expectations.ts';

test.skipIf(sandboxMissing)(
  "the latest release's machines are upgraded and rolled back under load",
  async () => {
    const report = await runCase<UpgradeReport>('upgrade', 'leader');
    expect.soft(report.keyBeforeFinal.code, report.keyBeforeFinal.output).toBe(0);
    expect.soft(report.rolledBack.match(/\tserving$/gm), report.rolledBack).toHaveLength(3);
    expect.soft(report.upgraded.match(/\tserving$/gm), report.upgraded).toHaveLength(3);
    expect.soft(report.load.errors).toEqual([]);
    expect.soft(report.load.turns).toBeGreaterThan(0);
  },
);
