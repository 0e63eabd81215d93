/// One session: its home, its stubs, keep-alives, widening, handover and takeover. It follows
/// src/api/multi-step/sessions/, src/lock/sessions.ts and src/worker/ops/slots/wide-sessions.ts.
///
/// Each op on a slot is one durable step, which commits.qnt justifies. A request that takes no further step has
/// lost its op or its process. There is one clock, one place, one version, and at most one lock per slot.
module sessions {
  pure val SLOTS = Set(1, 2)
  pure val WORKERS = Set(1, 2)
  pure val NOBODY = 0
  pure val REQUESTS = Set("keepAlive", "widening")

  pure val TTL = 4
  pure val TIMEOUT = 1
  /// How long a slot remembers a stub that has ended.
  pure val MEMORY = 2 * TIMEOUT
  /// Before the trace: an `intactAt` that is unknown, and the time of what has not happened.
  pure val UNKNOWN = -10
  pure val NEVER = -20

  /// The checks that the protocol relies on. `initBroken` removes one of them.
  pure val GUARDS = Set(
    "activeSlotNeedsStub",
    "wideningChecksStubs",
    "homeIsExtendedLast",
    "termNamesItsSlots",
    "workerRemembersLoss",
    "arrivalsAreChecked"
  )

  /// `listed` has the pending and the active slots.
  type Home = { until: int, isServed: bool, isWide: bool, listed: Set[int], active: Set[int], intactAt: int }
  /// `lock` is "none", "joined", "granted" or "reported". `stubUntil` is 0 without a stub. Until `openUntil`, the
  /// deadline of the slot's term, an acquire may create one. `hasArrived`: that term has not renewed the slot yet.
  /// `hasLoss`: the slot has stored that a lock of the session has expired.
  type Slot = { owner: int, lock: str, stubUntil: int, openUntil: int, endedAt: int, hasArrived: bool, hasLoss: bool }
  /// `state` is as in keep-alive.ts, where "idle" leads to reading the home. `home` is what the request has read.
  type Request = { state: str, startedAt: int, home: Home, left: Set[int] }
  /// What the invariants need. No step of the protocol reads it.
  type History = { promisedUntil: int, lostSlots: Set[int], events: Set[str] }
  /// `lossAt` is each worker's record of expired claims.
  type World = { now: int, home: Home, slots: int -> Slot, lossAt: int -> int, requests: str -> Request, history: History }

  var w: World
  var removed: str

  def has(guard: str): bool = removed != guard
  pure def max(a: int, b: int): int = if (a > b) a else b
  pure def noting(v: World, event: str): World =
    { ...v, history: { ...v.history, events: v.history.events.union(Set(event)) } }
  pure def withSlot(v: World, s: int, slot: Slot): World = { ...v, slots: v.slots.set(s, slot) }
  pure def withRequest(v: World, kind: str, r: Request): World = { ...v, requests: v.requests.set(kind, r) }
  pure def finished(v: World, kind: str): World = v.withRequest(kind, { ...v.requests.get(kind), state: "idle" })
  action become(v: World): bool = all { w' = v, removed' = removed }

  val isHomeUp: bool = w.home.isServed and w.home.until > w.now

  /// The session was renewed at time 0, and holds the lock of slot 1.
  action start(guard: str, isWide: bool, now: int): bool = {
    val home = {
      until: TTL, isServed: true, isWide: isWide, intactAt: 0,
      listed: if (isWide) SLOTS else Set(1), active: if (isWide) Set() else Set(1),
    }
    all {
      w' = {
        now: now,
        home: home,
        slots: SLOTS.mapBy(s => {
          owner: s, lock: if (s == 1) "reported" else "none", stubUntil: if (s == 1) TTL else 0,
          openUntil: if (isWide) TTL else 0, endedAt: NEVER, hasArrived: not(isWide), hasLoss: false,
        }),
        lossAt: WORKERS.mapBy(_ => NEVER),
        requests: REQUESTS.mapBy(_ => { state: "idle", startedAt: 0, home: home, left: Set() }),
        history: { promisedUntil: TTL, lostSlots: Set(), events: Set() },
      },
      removed' = guard,
    }
  }

  action init = { nondet isWide = Bool.oneOf() nondet now = Set(0, TTL - 1).oneOf() start("", isWide, now) }
  /// Every violation needs a lock to expire, so these traces begin shortly before that.
  action initBroken = {
    nondet guard = GUARDS.oneOf()
    start(guard, not(guard.in(Set("activeSlotNeedsStub", "wideningChecksStubs"))), TTL - 1)
  }

  // ---- time

  pure def expire(v: World, s: int): World = {
    val slot = v.slots.get(s)
    val at = slot.stubUntil
    val lost = { ...v.history, lostSlots: v.history.lostSlots.union(Set(s)) }
    if (slot.owner == NOBODY or at == 0 or at > v.now) v
    else if (slot.lock.in(Set("none", "joined"))) v.withSlot(s, { ...slot, stubUntil: 0 })
    else {
      val ended = { ...v, lossAt: v.lossAt.setBy(slot.owner, before => max(before, at)) }
        .withSlot(s, { ...slot, lock: "none", stubUntil: 0, endedAt: at, hasLoss: true })
      if (slot.lock != "reported") ended
      else { ...ended, history: lost }.noting(if (at < v.history.promisedUntil) "expiredEarly" else "expired")
    }
  }

  /// Stubs expire, and requests time out as unreachable. The home's own expiry would only end the trace.
  action pass(ticks: int): bool = all {
    not(w.home.isServed) or w.now + ticks < w.home.until,
    become(REQUESTS.fold(SLOTS.fold({ ...w, now: w.now + ticks }, expire), (v, kind) =>
      if (v.now > v.requests.get(kind).startedAt + TIMEOUT) v.finished(kind) else v)),
  }

  // ---- locks

  /// The next step of an acquire in this slot.
  action acquire(s: int): bool = {
    val slot = w.slots.get(s)
    val mayCreate = slot.endedAt + MEMORY <= w.now
    val isKnown = w.home.isWide or s.in(w.home.active)
    all {
      slot.owner != NOBODY and slot.lock != "reported",
      if (slot.lock == "joined") all {
        slot.stubUntil > 0 or mayCreate,
        become(w.withSlot(s, { ...slot, lock: "granted", stubUntil: if (slot.stubUntil > 0) slot.stubUntil else w.now + TTL })),
      } else if (slot.lock == "granted") all {
        isHomeUp,
        val active = if (w.home.isWide) w.home.active else w.home.active.union(Set(s))
        become({ ...w, home: { ...w.home, active: active } }.withSlot(s, { ...slot, lock: "reported" })),
      } else if (isKnown and (slot.stubUntil > 0 or (mayCreate and slot.openUntil > w.now)))
        become(w.withSlot(s, { ...slot, lock: "reported", stubUntil: max(slot.stubUntil, slot.openUntil) }))
      else all {
        isHomeUp and not(s.in(w.home.active)),
        become({ ...w, home: { ...w.home, listed: w.home.listed.union(Set(s)) } }.withSlot(s, { ...slot, lock: "joined" })),
      },
    }
  }

  action release(s: int): bool = {
    val slot = w.slots.get(s)
    all { slot.owner != NOBODY and slot.lock == "reported", become(w.withSlot(s, { ...slot, lock: "none" })) }
  }

  // ---- keep-alives and widenings

  /// A keep-alive ends the session, and returns 410. A widening gives up.
  def lost(kind: str): World =
    if (kind == "widening") w.finished(kind)
    else { ...w, home: { ...w.home, until: 0 } }.finished(kind)
      .noting(if (w.now < w.history.promisedUntil) "endedEarly" else "lossReported")

  /// A keep-alive returns 200.
  pure def renewed(v: World, r: Request): World = {
    val h = v.history
    val isExcused = r.home.isWide and Set("homeRestarted", "lossDropped").subseteq(h.events)
    val event =
      if (h.lostSlots == Set()) (if (r.home.isWide) "renewedWide" else "renewedNarrow")
      else if (isExcused) "lossForgotten" else "lossMissed"
    { ...v, history: { ...h, promisedUntil: r.startedAt + TTL, lostSlots: Set() } }.finished("keepAlive").noting(event)
  }

  /// Enters "renewingListed" or "renewingTerms" with the list that the home has now.
  pure def withList(v: World, kind: str, startedAt: int): World = v.withRequest(kind, {
    state: if (v.home.isWide) "renewingTerms" else "renewingListed",
    startedAt: startedAt, home: v.home, left: v.home.listed,
  })

  action readHome(kind: str): bool = {
    val isExtended = kind == "keepAlive" and not(w.home.isWide and has("homeIsExtendedLast"))
    val home = if (isExtended) { ...w.home, until: w.now + TTL } else w.home
    all { isHomeUp, kind == "keepAlive" or not(home.isWide), become({ ...w, home: home }.withList(kind, w.now)) }
  }

  action renewListed(kind: str, r: Request, s: int): bool = {
    val slot = w.slots.get(s)
    val needsStub = if (kind == "keepAlive") has("activeSlotNeedsStub") else has("wideningChecksStubs")
    val advanced = w.withRequest(kind, { ...r, left: r.left.exclude(Set(s)) })
    if (slot.stubUntil > 0) become(advanced.withSlot(s, { ...slot, stubUntil: w.now + TTL }))
    else if (not(needsStub and s.in(r.home.active))) become(advanced)
    // The home is asked again, because a widening removes empty stubs.
    else all { isHomeUp, become(if (w.home.isWide) w.withList(kind, r.startedAt) else lost(kind)) }
  }

  /// One op for all slots of a worker's term. It opens them, and removes their empty stubs.
  action renewTerm(kind: str, r: Request, worker: int): bool = {
    val served = SLOTS.filter(s => w.slots.get(s).owner == worker)
    val isRecorded = has("workerRemembersLoss") and w.lossAt.get(worker) >= r.home.intactAt
    val hasArrivedWithLoss = has("arrivalsAreChecked") and w.now >= r.home.intactAt + TTL and served.exists(s => {
      val slot = w.slots.get(s)
      slot.hasArrived and slot.hasLoss
    })
    val left = if (has("termNamesItsSlots")) r.left.exclude(served) else Set()
    if (isRecorded or hasArrivedWithLoss) become({ ...lost(kind), lossAt: w.lossAt.set(worker, w.now) })
    else become(served.fold(w.withRequest(kind, { ...r, left: left }), (v, s) => {
      val slot = v.slots.get(s)
      val stubUntil = if (slot.lock.in(Set("granted", "reported"))) v.now + TTL else 0
      v.withSlot(s, { ...slot, stubUntil: stubUntil, openUntil: v.now + TTL, hasArrived: false, hasLoss: false })
    }))
  }

  action extendHome(r: Request): bool = all {
    isHomeUp,
    become({ ...w, home: { ...w.home, until: w.now + TTL, intactAt: max(w.home.intactAt, r.startedAt) } }.renewed(r)),
  }

  action joinPlace(r: Request): bool = {
    val home = { ...w.home, isWide: true, listed: SLOTS, active: Set(), intactAt: r.startedAt }
    all { isHomeUp, become({ ...w, home: home }.withList("widening", r.startedAt).noting("widened")) }
  }

  /// The next step of a request that has read the home.
  action proceed(kind: str): bool = {
    val r = w.requests.get(kind)
    val isListed = r.state == "renewingListed"
    all {
      r.state != "idle",
      if (r.left != Set()) {
        nondet s = r.left.oneOf()
        val owner = w.slots.get(s).owner
        all { owner != NOBODY, if (isListed) renewListed(kind, r, s) else renewTerm(kind, r, owner) }
      }
      else if (kind == "keepAlive") (if (isListed) become(w.renewed(r)) else extendHome(r))
      else if (isListed) joinPlace(r)
      else become(w.finished(kind)),
    }
  }

  // ---- handover and takeover

  pure def moved(v: World, s: int, owner: int): World =
    v.withSlot(s, { ...v.slots.get(s), owner: owner, openUntil: 0, hasArrived: true })
      .noting(if (s.in(v.history.lostSlots)) "lossMoved" else "moved")

  /// The stub takes its remaining time with it.
  action handOver(s: int, receiver: int): bool =
    all { not(w.slots.get(s).owner.in(Set(NOBODY, receiver))), become(w.moved(s, receiver)) }

  action crash(worker: int): bool = become(SLOTS.filter(s => w.slots.get(s).owner == worker)
    .fold({ ...w, lossAt: w.lossAt.set(worker, NEVER) }, (v, s) => v.moved(s, NOBODY)))

  /// Restarts the stub's TTL.
  action takeOver(s: int, receiver: int): bool = {
    val slot = w.slots.get(s)
    all {
      slot.owner == NOBODY,
      become(w.withSlot(s, { ...slot, owner: receiver, stubUntil: if (slot.stubUntil > 0) w.now + TTL else 0 })),
    }
  }

  /// The home is handed over, or its owner crashes.
  action moveHome(isCrash: bool): bool =
    all { isHomeUp, become({ ...w, home: { ...w.home, isServed: not(isCrash), intactAt: UNKNOWN } }) }

  action takeOverHome: bool = all {
    not(w.home.isServed),
    become({ ...w, home: { ...w.home, isServed: true, until: w.now + TTL } }.noting("homeRestarted")),
  }

  /// Later losses have displaced the slot's record.
  action dropLoss(s: int): bool = {
    val slot = w.slots.get(s)
    all { slot.hasLoss, become(w.withSlot(s, { ...slot, hasLoss: false }).noting("lossDropped")) }
  }

  /// The die makes some steps rare, so that requests finish, and locks live long enough to expire. After a
  /// loss, the steps that could hide it are frequent.
  action step = {
    nondet die = 1.to(12).oneOf()
    nondet s = SLOTS.oneOf()
    nondet worker = WORKERS.oneOf()
    all {
      w.home.until > 0,
      any {
        proceed("keepAlive"),
        proceed("widening"),
        all { w.requests.get("keepAlive").state == "idle", readHome("keepAlive") },
        all { die <= 4 or w.history.lostSlots != Set(), w.requests.get("widening").state == "idle", readHome("widening") },
        all { die <= 6, { nondet ticks = 1.to(TTL - 1).oneOf() pass(ticks) } },
        all { die > 9, acquire(s) },
        all { die == 7, release(s) },
        all { die == 8 or w.lossAt.get(worker) != NEVER, crash(worker) },
        all { die > 6, handOver(s, worker) },
        all { die <= 3, moveHome(die > 1) },
        takeOver(s, worker),
        all { die > 6, takeOverHome },
        all { die <= 6, w.home.isWide, dropLoss(s) },
        all { not(w.home.isServed), pass(1) },
      },
    }
  }

  // ---- invariants

  def saw(event: str): bool = w.history.events.contains(event)

  /// No reported lock, and not the session, ends before the time that the last keep-alive promised.
  invariant promiseIsKept = not(saw("expiredEarly") or saw("endedEarly"))

  /// A keep-alive returns 200 only if every reported lock is still held, unless a takeover has restarted the home's
  /// TTL and the record of the loss is gone too (docs/internals/sessions.md).
  invariant renewedMeansHeld = not(saw("lossMissed"))

  // ---- observations: what the random runs must reach, or they would prove nothing

  observation movedLossIsReported = w.home.isWide and saw("lossMoved") and saw("lossReported")
  observation lossIsReported = saw("lossReported")
  observation renewedAfterWidening = saw("widened") and saw("renewedWide") and saw("moved")

  // ---- observations for `initBroken`: without each guard, an invariant is violated

  observation withoutActiveSlotNeedsStub = not(has("activeSlotNeedsStub") or renewedMeansHeld)
  observation withoutWideningChecksStubs = not(has("wideningChecksStubs") or renewedMeansHeld)
  observation withoutHomeIsExtendedLast = not(has("homeIsExtendedLast") or renewedMeansHeld)
  observation withoutTermNamesItsSlots = not(has("termNamesItsSlots") or promiseIsKept)
  observation withoutWorkerRemembersLoss = not(has("workerRemembersLoss") or renewedMeansHeld)
  observation withoutArrivalsAreChecked = not(has("arrivalsAreChecked") or renewedMeansHeld)
}
