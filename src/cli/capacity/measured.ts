/** The measurements on which `holdfast capacity` is based. `npm run bench -- figures` fits them again. */
import type { AuditRates } from './audit.ts';
import { FITTED } from './fitted.ts';
import { type Coefficients, type ExtraCosts, withExtraCosts } from './model.ts';

export const MEASURED_AT = FITTED.at;

/** The costs with default settings. */
export const COSTS: Coefficients = FITTED.costs;

/** The costs with TLS, API keys, rate limits and quotas. */
export const SECURED_COSTS = withExtraCosts(COSTS, FITTED.securedCosts);

export const AUDIT_COSTS: ExtraCosts = FITTED.auditCosts;

/** Memory use with `locks` held locks and per additional lock, for names of 21 bytes and owners of 30. */
export const MEMORY = FITTED.memory;

/** The size of an audit event in Kafka, for names of 21 bytes. Each acquire and each release is one event. */
export const EVENT_BYTES = 286;

/** The events per second that a local audit log takes with a whole core. Each log has all events of its cluster. */
export const LOG_EVENTS_PER_SECOND = FITTED.logEventsPerSecond;

export const AUDIT_RATES: AuditRates = FITTED.auditRates;

/** The CPU time per op that a standby adds by following the journal, measured at 66,667 ops/s on a 2.0 GHz Xeon. */
export const STANDBY_COSTS: ExtraCosts = { front: 0, lanes: 1.1, other: 0, etcd: 0 };
