/// The commit protocol of one slot: terms, pipelined commits with unknown outcomes, eviction, takeover
/// and handover. It follows src/worker/term/term.ts, src/worker/term/pipeline.ts and
/// src/worker/ownership/takeover/takeover.ts.
///
/// The network keeps every request forever, so a request may be applied late, twice, out of order or
/// never. Any reply may be lost. There is no time: TTLs are left to the simulation in test/sim.
module commits {
  pure val TERMS = 1.to(3)
  pure val NOBODY = 0
  pure val DEPTH = 3

  /// The checks that the protocol relies on. `initBroken` removes one of them.
  pure val GUARDS = Set(
    "commitNeedsTerm",
    "earlyCommitNeedsPredecessor",
    "responseNeedsCommit",
    "responsesInOrder",
    "readNeedsTerm",
    "foundEntriesAreNotResent",
    "takeNeedsDeadOwner",
    "takeNeedsSameRecord",
    "journalIsReadAfterTake",
    "handoverFreezesSlot"
  )

  /// A grant. Its fencing token is its number in the slot.
  type Effect = { term: int, token: int }
  /// `kind` is "grant", "handover" or "read". `effect` is the newest one in the worker's memory.
  /// `floor` is the highest token that a client knew when the round was decided.
  type Round = { kind: str, seq: int, effect: Effect, floor: int }
  /// With revision EARLY, a commit compares the seq in the term key instead of the key's revision.
  type Request = { term: int, round: Round, revision: int }
  type TermKey = { isAlive: bool, revision: int, seq: int }
  type Store = {
    keys: int -> TermKey,
    owner: int,
    recordRevision: int,
    journal: List[{ effect: Effect, ownerThen: int }],
    replies: Set[Request],
  }
  /// `revision` and `foundSeq` are the newest state of its term key that the worker knows.
  type Worker = {
    phase: str,
    seen: { owner: int, recordRevision: int, last: Effect },
    last: Effect,
    sentSeq: int,
    foundSeq: int,
    revision: int,
    flights: List[Round],
  }

  pure val EARLY = 0
  pure val NO_EFFECT = { term: NOBODY, token: 0 }

  var store: Store
  var workers: int -> Worker
  var network: Set[Request]
  /// The rounds whose responses have left.
  var acknowledged: Set[Round]
  var removed: str

  def has(guard: str): bool = removed != guard
  pure def max(a: int, b: int): int = if (a > b) a else b

  /// What a new owner recovers: the effects whose numbers join without a gap.
  val replayed: List[Effect] = store.journal.foldl([NO_EFFECT], (effects, entry) =>
    if (entry.effect.token == effects.length()) effects.append(entry.effect) else effects)
  val newest: Effect = replayed[replayed.length() - 1]

  /// Term 1 owns the slot. If `isEvicted`, it has already been evicted during a pause.
  action start(guard: str, isEvicted: bool): bool = all {
    store' = {
      keys: TERMS.mapBy(t => { isAlive: t != 1 or not(isEvicted), revision: 1, seq: 0 }),
      owner: 1, recordRevision: 1, journal: [], replies: Set(),
    },
    workers' = TERMS.mapBy(t => {
      phase: if (t != 1) "idle" else if (isEvicted) "paused" else "serving",
      seen: { owner: NOBODY, recordRevision: 0, last: NO_EFFECT },
      last: NO_EFFECT, sentSeq: 0, foundSeq: 0, revision: 1, flights: [],
    }),
    network' = Set(),
    acknowledged' = Set(),
    removed' = guard,
  }

  action init = { nondet die = 1.to(4).oneOf() start("", die == 1) }
  /// A stale read takes the most steps, so its traces get a head start.
  action initBroken = { nondet guard = GUARDS.oneOf() start(guard, guard == "readNeedsTerm") }

  action change(s: Store, t: int, w: Worker, sent: Set[Request], responses: Set[Round]): bool = all {
    store' = s,
    workers' = workers.set(t, w),
    network' = network.union(sent),
    acknowledged' = acknowledged.union(responses),
    removed' = removed,
  }
  action changeWorker(t: int, w: Worker): bool = change(store, t, w, Set(), Set())

  // ---- the pipeline

  /// Decides a round in memory and sends it, early if other rounds are in flight.
  action send(t: int, kind: str): bool = {
    val w = workers.get(t)
    val round = {
      kind: kind,
      seq: if (kind == "read") w.sentSeq else w.sentSeq + 1,
      effect: if (kind == "grant") { term: t, token: w.last.token + 1 } else w.last,
      floor: acknowledged.fold(0, (floor, r) => max(floor, r.effect.token)),
    }
    val phase = if (kind == "handover" and has("handoverFreezesSlot")) "frozen" else "serving"
    val request = { term: t, round: round, revision: if (w.flights == []) w.revision else EARLY }
    val after = { ...w, phase: phase, last: round.effect, sentSeq: round.seq, flights: w.flights.append(round) }
    all {
      w.phase == "serving",
      w.flights.length() < (if (kind == "handover") 1 else DEPTH),
      change(store, t, after, Set(request), Set()),
    }
  }

  def isAccepted(r: Request): bool = {
    val key = store.keys.get(r.term)
    if (r.round.kind == "read") key.isAlive or not(has("readNeedsTerm"))
    else and {
      key.isAlive or not(has("commitNeedsTerm")),
      if (r.revision != EARLY) key.revision == r.revision
      else if (has("earlyCommitNeedsPredecessor")) key.seq == r.round.seq - 1
      else key.seq < r.round.seq,
    }
  }

  /// The revision in the reply to a round, or 0 if it has none.
  def replyTo(t: int, round: Round): int =
    store.replies.fold(0, (found, r) => if (r.term == t and r.round == round) r.revision else found)

  /// The store applies a request. One whose compare fails changes nothing, so it needs no step.
  action apply: bool = {
    val accepted = network.filter(r => isAccepted(r) and (r.round.kind != "read" or replyTo(r.term, r.round) == 0))
    all {
      accepted != Set(),
      nondet r = accepted.oneOf()
      nondet isReplyLost = Bool.oneOf()
      val key = store.keys.get(r.term)
      val written = { ...key, revision: key.revision + 1, seq: r.round.seq }
      val reply = if (isReplyLost) Set() else Set({ ...r, revision: written.revision })
      val replied = { ...store, replies: store.replies.union(reply) }
      val committed = { ...replied, keys: store.keys.set(r.term, written) }
      val entry = { effect: r.round.effect, ownerThen: store.owner }
      val after =
        if (r.round.kind == "read") replied
        else if (r.round.kind == "grant") { ...committed, journal: store.journal.append(entry) }
        else { ...committed, owner: NOBODY, recordRevision: store.recordRevision + 1 }
      change(after, r.term, workers.get(r.term), Set(), Set()),
    }
  }

  /// The oldest round in flight has a reply, or its entry was found: its responses leave.
  action respond(t: int): bool = {
    val w = workers.get(t)
    all {
      w.flights != [],
      nondet i = (if (has("responsesInOrder")) Set(0) else w.flights.indices()).oneOf()
      val round = w.flights[i]
      val revision = replyTo(t, round)
      val isFound = round.kind != "read" and round.seq <= w.foundSeq
      val rest = { ...w, flights: w.flights.slice(0, i).concat(w.flights.slice(i + 1, w.flights.length())) }
      val after = if (isFound or round.kind == "read") rest else { ...rest, foundSeq: round.seq, revision: revision }
      all {
        revision != 0 or isFound or not(has("responseNeedsCommit")),
        change(store, t, after, Set(), Set(round)),
      },
    }
  }

  /// The outcome of the oldest commit is unknown. The worker rewrites its key if it is unchanged, and sends
  /// the commit again. Otherwise it learns from the key how far the commits have come.
  action resolve(t: int): bool = {
    val w = workers.get(t)
    val key = store.keys.get(t)
    all {
      w.phase != "paused",
      w.flights != [] and w.flights[0].kind != "read" and w.flights[0].seq > w.foundSeq,
      val round = w.flights[0]
      if (not(key.isAlive)) changeWorker(t, { ...w, phase: "over", flights: [] })
      else if (key.revision == w.revision) {
        val fenced = { ...key, revision: key.revision + 1, seq: w.foundSeq }
        nondet isReplyLost = Bool.oneOf()
        val after = if (isReplyLost) w else { ...w, revision: fenced.revision }
        val again = { term: t, round: round, revision: after.revision }
        change({ ...store, keys: store.keys.set(t, fenced) }, t, after, Set(again), Set())
      } else {
        val foundSeq = if (has("foundEntriesAreNotResent") or key.seq < round.seq) key.seq else round.seq
        changeWorker(t, { ...w, revision: key.revision, foundSeq: foundSeq })
      },
    }
  }

  // ---- eviction and takeover

  /// Anyone may delete a term's key at any moment, rightly or wrongly. Its worker doesn't notice, and may
  /// be paused meanwhile. The end of a lease is the same step, and a crash is a pause without an end.
  action evict(t: int): bool = {
    val w = workers.get(t)
    val evicted = { ...store, keys: store.keys.setBy(t, key => { ...key, isAlive: false }) }
    nondet isPaused = Bool.oneOf()
    val after = if (isPaused and w.phase == "serving") { ...w, phase: "paused" } else w
    all { store.keys.get(t).isAlive, change(evicted, t, after, Set(), Set()) }
  }

  /// The worst moment to wake up is when another term has granted the lock. Shorter pauses need no step.
  action wake(t: int): bool = {
    val w = workers.get(t)
    all {
      w.phase == "paused" and acknowledged.exists(r => r.effect.token > w.last.token),
      changeWorker(t, { ...w, phase: "serving" }),
    }
  }

  /// Reads the slot's record. The journal may be read ahead as well, but that must not be relied on.
  action look(t: int): bool = {
    val w = workers.get(t)
    val seen = { owner: store.owner, recordRevision: store.recordRevision, last: newest }
    all { w.phase == "idle", changeWorker(t, { ...w, phase: "taking", seen: seen }) }
  }

  /// One transaction. The taking term may be over already: such an owner can't commit.
  action take(t: int): bool = {
    val w = workers.get(t)
    val isOwnerGone = w.seen.owner == NOBODY or not(store.keys.get(w.seen.owner).isAlive)
    val isSameRecord = w.seen.recordRevision == store.recordRevision
    val taken = { ...store, owner: t, recordRevision: store.recordRevision + 1 }
    all {
      w.phase == "taking",
      isOwnerGone or not(has("takeNeedsDeadOwner")),
      if (isSameRecord or not(has("takeNeedsSameRecord")))
        change(taken, t, { ...w, phase: "recovering" }, Set(), Set())
      else changeWorker(t, { ...w, phase: "idle" }),
    }
  }

  action recover(t: int): bool = {
    val w = workers.get(t)
    val last = if (has("journalIsReadAfterTake")) newest else w.seen.last
    all { w.phase == "recovering", changeWorker(t, { ...w, phase: "serving", last: last }) }
  }

  /// The die makes disruptions rare, and one term survives, so that work gets done in between.
  action step = {
    nondet die = 1.to(10).oneOf()
    any {
      { nondet t = TERMS.oneOf() send(t, if (die <= 2) "handover" else if (die <= 6) "read" else "grant") },
      apply,
      { nondet t = TERMS.oneOf() respond(t) },
      { nondet t = TERMS.oneOf() all { die > 5, resolve(t) } },
      { nondet t = TERMS.oneOf() all { die == 1 and TERMS.filter(u => store.keys.get(u).isAlive).size() > 1, evict(t) } },
      { nondet t = TERMS.oneOf() any { look(t), take(t), recover(t), wake(t) } },
    }
  }

  // ---- invariants

  def isWriter(t: int): bool = store.keys.get(t).isAlive and workers.get(t).phase == "serving"

  /// Whatever a response has shown is in the journal, and in the memory of whoever serves the slot.
  invariant acknowledgedIsKept = {
    val effects = replayed
    acknowledged.forall(r => and {
      r.effect.token < effects.length() and effects[r.effect.token] == r.effect,
      TERMS.forall(t => isWriter(t) implies workers.get(t).last.token >= r.effect.token),
    })
  }

  /// At most one living term serves the slot, and only the owner's effects reach the journal.
  invariant oneWriter = and {
    TERMS.filter(t => isWriter(t)).size() <= 1,
    store.journal.select(entry => entry.effect.term != entry.ownerThen) == [],
  }

  /// Tokens rise in the journal. A grant is above all that clients knew before, and a read is not below.
  invariant tokensRise = and {
    store.journal.indices().forall(i => i == 0 or store.journal[i - 1].effect.token < store.journal[i].effect.token),
    acknowledged.forall(r => r.effect.token >= (if (r.kind == "grant") r.floor + 1 else r.floor)),
  }

  // ---- observations: what the random runs must reach, or they would prove nothing

  observation grantAfterTakeover = acknowledged.filter(r => r.kind == "grant").map(r => r.effect.term).size() > 1
  observation commitAfterEviction = TERMS.exists(t => not(store.keys.get(t).isAlive) and workers.get(t).flights != [])
  observation severalEntriesFound = TERMS.exists(t =>
    workers.get(t).flights.select(r => r.kind == "grant" and r.seq <= workers.get(t).foundSeq).length() > 1)

  // ---- observations for `initBroken`: without each guard, an invariant is violated

  observation withoutCommitNeedsTerm = not(has("commitNeedsTerm") or oneWriter)
  observation withoutEarlyCommitNeedsPredecessor = not(has("earlyCommitNeedsPredecessor") or (tokensRise and acknowledgedIsKept))
  observation withoutResponseNeedsCommit = not(has("responseNeedsCommit") or acknowledgedIsKept)
  observation withoutResponsesInOrder = not(has("responsesInOrder") or acknowledgedIsKept)
  observation withoutReadNeedsTerm = not(has("readNeedsTerm") or tokensRise)
  observation withoutFoundEntriesAreNotResent = not(has("foundEntriesAreNotResent") or tokensRise)
  observation withoutTakeNeedsDeadOwner = not(has("takeNeedsDeadOwner") or oneWriter)
  observation withoutTakeNeedsSameRecord = not(has("takeNeedsSameRecord") or oneWriter)
  observation withoutJournalIsReadAfterTake = not(has("journalIsReadAfterTake") or acknowledgedIsKept)
  observation withoutHandoverFreezesSlot = not(has("handoverFreezesSlot") or oneWriter)
}
