/** What the limits assume about each other. A server checks this when it starts, and so does each simulation run. */
import type { LIMITS } from '../limits.ts';

type Name = keyof typeof LIMITS;
export type Limits = Readonly<Record<Name, number>>;

/** A limit, or a multiple of one. */
type Addend = Name | readonly [factor: number, Name];
/** The sum of the addends must not exceed the bound. */
type Relation = readonly [addends: readonly Addend[], bound: Name, reason: string];

/** In each list, no limit may exceed the next one. */
const ASCENDING: readonly (readonly Name[])[] = [
  ['tokenBytesMin', 'tokenBytesMax'],
  ['ttlMsMin', 'ttlMsDefault', 'ttlMsMax'],
  ['listLimitDefault', 'listLimitMax'],
  ['topLimitDefault', 'topLimitMax', 'topNamesMax'],
  ['topHistoryLimitDefault', 'topLimitMax'],
  ['bodyBytesMax', 'batchBytesMax', 'bodyBytesSkippedMax'],
  ['smallStateBytesMax', 'requestLargeStatesBytesMax', 'processLargeStatesBytesMax'],
  ['requestTimeoutMsMin', 'requestTimeoutMsDefault', 'requestTimeoutMsMax'],
  ['socketRequestsMax', 'processRequestsMax'],
  ['socketStandingMax', 'standingMax'],
  ['unreadForwardsMin', 'unreadForwardsMax'],
  ['shedAgeMs', 'shedCalmMs'],
  ['resumeMs', 'resumeMsMax'],
  ['workerTickMs', 'workerIdleTickMs'],
  ['commitBytesMax', 'txnPayloadBytesMax'],
  ['roundWatchBytesMax', 'roundResponseBytesMax'],
  ['standbyCheckMs', 'standbySettledCheckMs'],
  ['standbyLoadMemoryShare', 'standbyDropMemoryShare'],
  ['pacedCheckpointsMin', 'pacedCheckpointsMax'],
  ['journalStepEntries', 'journalEntriesMax'],
  ['slotBytesMax', 'arenaSharedBytesMax', 'arenaBytesMax'],
  ['termPollMs', 'termPollAloneMs'],
  ['recordPollOrphanedMs', 'recordPollMs', 'recordPollWatchedMs'],
  ['stallMs', 'commitTimeoutMs', 'callTimeoutMs'],
  ['memberLateMs', 'memberConnectLateMs'],
  ['etcdPingMsMin', 'etcdPingMsMax'],
  ['compactEveryMs', 'compactAfterMsMax', 'historyMsMax'],
  ['trailBytesMin', 'trailBytesMax'],
  ['kafkaTimeoutMs', 'kafkaSendMs'],
  ['sinkRetryMsMin', 'sinkRetryMsMax'],
  ['movesPerSecondDefault', 'movesPerSecondMax'],
  ['failureTimeoutMsMin', 'failureTimeoutMsDefault', 'failureTimeoutMsMax'],
  ['goneGraceMs', 'silentGraceMs'],
  ['probationMsMin', 'probationMsMax', 'evictionMemoryMs'],
  ['notOwnerRetryMs', 'notOwnerRetryMsMax'],
  ['activityStepMs', 'activityCoarseStepMs', 'activityFineMs', 'activityHistoryMs'],
  ['spansBatchMax', 'spansQueuedMax'],
  ['failuresLoggedMax', 'failuresExaminedMax'],
  ['slotsOverRegions', 'slots'],
];

const RELATIONS: readonly Relation[] = [
  // ---- sizes
  [['accessTokenBytesMax'], 'headerBytesMax', 'an access token is sent in a header'],
  [
    ['nameBytesMax', 'ownerBytesMax', 'metadataBytesMax'],
    'smallStateBytesMax',
    'one holder is a small state',
  ],
  [[[4, 'waitingBatchBytesMin']], 'batchSealBytes', 'a waiting batch keeps its whole buffer'],
  [['entryBytesMax', 'checkpointChunkBytes'], 'txnPayloadBytesMax', 'a chunk must fit in any commit'],
  [['entryBytesMax', 'arrivedBytesMax'], 'txnPayloadBytesMax', 'arrived slots must fit in the next commit'],
  [
    ['auditedEntryBytesMax', 'trailEntryBytesMax', 'checkpointChunkBytes'],
    'txnPayloadBytesMax',
    'a chunk must fit beside the audit records',
  ],
  [[[2, 'auditedEntryBytesMax']], 'trailEntryBytesMax', 'audit records can be twice as large as effects'],
  [['listPageBytesMax'], 'roundResponseBytesMax', 'a page is one response'],
  [['auditEventBytesMax'], 'kafkaBatchBytes', 'every event must fit in a request'],
  [['publisherHeadsPerTxn'], 'txnOpsMax', 'each key is an operation'],
  [[[2_048, 'shardsMax']], 'shardsBodyBytesMax', 'one request describes all shards'],

  // ---- leases and failures
  [['callTimeoutMs'], 'leaseTtlMs', 'a call must fail before the lease ends'],
  [['callTimeoutMs'], 'openingReadMs', "the call's own error is more specific"],
  [['callTimeoutMs'], 'givenUpMs', 'a call to the lost shard has to time out first'],
  [[[2, 'feedSilenceMs']], 'leaseTtlMs', 'a worker must read for itself well before a lease ends'],
  [[[2, 'termPollAloneMs']], 'feedSilenceMs', 'one late poll is no silence'],
  [[[5, 'workerIdleTickMs']], 'leaseTtlMs', 'an idle worker must show signs of life'],
  [['suspectSilenceMs', 'silentGraceMs'], 'failureTimeoutMsDefault', 'the timeout consists of both'],
  [['failureTimeoutMsDefault'], 'leaseTtlMs', 'an eviction must be faster than the lease'],
  [['leaseTtlMs'], 'requestTimeoutMsDefault', 'a request must outlast a failover'],
  [['leaseTtlMs'], 'awaitOwnersMs', 'the terms of a previous process must have ended'],
  [['leaseTtlMs'], 'unownedAfterMs', 'a failover is not worth a report'],
  [['leaseTtlMs'], 'restoredLeasesMs', 'the leases in a snapshot must have ended'],
  [['termPollAloneMs'], 'peersLeaveMs', 'every peer must have polled'],
  [[[2, 'peerPingMs']], 'suspectSilenceMs', 'one late ping is no silence'],
  [['peerPingMs'], 'peerSilenceMs', 'an idle link must stay open'],
  [[[2, 'gatewayPingMs']], 'peerSilenceMs', "a gateway's idle link must stay open"],
  [[[2, 'waiterPingMs']], 'waiterSilenceMs', 'a waiting client needs time to respond'],

  // ---- background work
  [[[4, 'publisherPollMs']], 'publisherMs', 'a publisher may miss some heartbeats'],
  [[[2, 'kafkaProbeMs']], 'publisherFailingMs', 'after an outage, all must retry before a share moves'],
  [[[2, 'summaryMs']], 'summaryStallMs', 'trimming normally waits for the summary'],
  [['trailPollMs', 'auditGroupMs'], 'trailMeasureAfterMs', 'a reader that keeps up has no backlog'],
  [[[2, 'sinkProgressMs']], 'sinkProgressSlackMs', 'one late record is no lag'],
  [[[2, 'cacheRenewMs']], 'cachedAgeMsMax', 'a slow owner needs the other half'],
  [['cacheFillAgeMsMax', 'cacheRecentMs'], 'cachedAgeMsMax', 'both count towards the age of a cached state'],
  [[[3, 'usageEveryMs']], 'usageSumAgeMsMax', 'one late exchange does not outdate the sum'],
  [['loginTimeoutMs'], 'doctorCheckMs', 'a check may have to log in'],
];

/** @throws an error that names every relation that `limits` breaks */
export function validateLimits(limits: Limits): void {
  const orders = ASCENDING.flatMap((names) =>
    names.slice(1).map((bound, i): Relation => [[names[i]], bound, 'they are in ascending order']),
  );
  const broken = [...orders, ...RELATIONS].flatMap(([addends, bound, reason]) => {
    const products = addends.map((one) => (typeof one === 'string' ? ([1, one] as const) : one));
    const sum = products.reduce((total, [factor, name]) => total + factor * limits[name], 0);
    if (sum <= limits[bound]) return [];
    const formula = products
      .map(([factor, name]) => (factor === 1 ? name : `${factor} × ${name}`))
      .join(' + ');
    return [`${formula} (${sum}) exceeds ${bound} (${limits[bound]}): ${reason}`];
  });
  if (broken.length > 0) throw new Error(`the limits contradict each other:\n${broken.join('\n')}`);
}
