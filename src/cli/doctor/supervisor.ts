/** Checks that whatever runs the server lets it finish a stop. */
import { environmentName, type Settings } from '../../platform/config/settings.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';

/** Passes the unit's `TimeoutStopSec` to the doctor that runs with the unit's settings (service.ts). */
export const UNIT_STOP_MS = 'HOLDFAST_DOCTOR_UNIT_STOP_MS';

export function checkSupervisor({ stopTimeoutMs }: Settings, environment: NodeJS.ProcessEnv): Finding[] {
  const check = new Check('supervisor');
  const needed = `a stop may take ${stopTimeoutMs / 1_000} s (--stop-timeout)`;
  const seconds = Math.ceil((stopTimeoutMs + LIMITS.supervisorMarginMs) / 1_000);
  const allowedMs = Number(environment[UNIT_STOP_MS]);
  if (allowedMs >= stopTimeoutMs) return [check.ok(`${needed}, which systemd allows`)];
  if (allowedMs < stopTimeoutMs) {
    const fix = `set TimeoutStopSec=${seconds} in the unit, and run systemctl daemon-reload`;
    return [check.warn(`${needed}, but systemd kills the process after ${allowedMs / 1_000} s`, fix)];
  }
  // A pod can't read its grace period. Our manifests set POD_IP, and those that allow enough also set the timeout.
  const variable = environmentName('stop-timeout');
  const isOlderPod =
    environment['KUBERNETES_SERVICE_HOST'] && environment['POD_IP'] && !environment[variable];
  if (!isOlderPod || stopTimeoutMs !== LIMITS.stopTimeoutMsDefault) return [];
  const fix = `use the current chart or manifests, or set that variable, and terminationGracePeriodSeconds to ${seconds} plus the preStop pause`;
  return [check.warn(`${needed}, but manifests without ${variable} usually allow only 40 s`, fix)];
}
