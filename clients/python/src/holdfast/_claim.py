"""One held lock: how long the client may trust it, and when it renews itself.

    held -> released, detached                                 by the program
      `---> expired, forced, not_held, session_ended, closed   lost: the listeners are called
      `---> forked                                             lost in a child, still held by the parent

The deadline is `send time + waitedMs + expiresInMs - margin`. The service starts the TTL between the
request and its response, and the client counts from the request, so it never stops later.

The automatic renewals don't wait for the holder's own, which may fail or take long. Those take turns.
While one is open, its TTL limits all deadlines, and its success drops an open automatic renewal. So no
response shows a TTL that no longer applies.

There is no mutex, because a signal handler could run while a caller's thread holds it.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from contextlib import ExitStack
from typing import NamedTuple, NoReturn, Protocol

from . import _limits as limits
from ._blocks import Entry
from ._call import Call, Outcome, failure_of
from ._errors import HoldfastError, LockLostError, error_of, lost_error, ttl_pending
from ._job import Job, Pending, Work
from ._keeper import Keeper
from ._loop import now, wall_time
from ._runtime import jitter
from ._values import Message

_VOLUNTARY = ("released", "detached")
_GONE = ("not_held", "session_ended")


class Grant(NamedTuple):
    """A successful acquire, adoption or opening of a session."""

    call: Call
    response: Message
    max_hold: float = math.inf


class GroupState(Protocol):
    """What a claim needs of the group that it was acquired with."""

    def set_deadline(self, claim: Claim, deadline: tuple[float, float] | None) -> None: ...

    def ended(self, claim: Claim) -> None: ...

    def awaits_loss(self) -> bool: ...


class Claim:
    group: GroupState | None = None
    # The block that holds the claim.
    entry: Entry | None = None
    # Whether the claim ends when the program can no longer reach it.
    is_scoped = False
    # Whether the holder is done with the claim, even if it was lost before.
    is_left = False
    # Whether a close has signalled the loss, while the service still holds the claim for its holder.
    is_in_grace = False
    # For how long the service keeps the claim after the holder has left it.
    keep_ms = 0
    # The shortest TTL that a late copy of a renewal may still set.
    pending_ttl_ms: float = math.inf
    # Whether the service has confirmed the keep, which proves that the claim held until then.
    is_kept = False
    is_leadership = False
    # For a firing: what its release reports, and the call that records its success.
    outcome: str | None = None
    instead_of_release: Work[None] | None = None
    # Unlike the listeners, these are also called after a release or a detach.
    on_end: tuple[Callable[[], None], ...] = ()
    # Set while metrics are recorded. It may block, so the runtime's thread must not call it.
    report_end: Callable[[], None] | None = None
    # With the offset of the wall clock. It is one attribute, so that other threads read a matching pair.
    _deadline: tuple[float, float]
    # False once it shares the deadline of its session.
    _has_own_deadline = True
    _renew_at: float
    # When the latest renewal that succeeded was sent.
    _renewed_at = -math.inf
    # Why the last renewal failed.
    _cause: HoldfastError | None = None
    # The open automatic renewal, and the open call of `renew`.
    _renewal: Call | None = None
    _own_renewal: Call | None = None
    # The calls of `renew` that wait for the open one, the oldest first.
    _queued_renewals: deque[Pending[None]] | None = None
    _is_release_sent = False
    _releasing: Job[None] | None = None

    def __init__(self, keeper: Keeper[Claim], grant: Grant) -> None:
        call, response, max_hold = grant
        request = call.request
        self.name: str = request.get("name", "")
        self.token: str = request.get("newLockToken") or request.get("lockToken") or request["sessionId"]
        self.fencing_token: int = response.get("fencingToken", 0)
        self.ttl_ms: int = response["ttlMs"]
        self.runtime = keeper.connection.runtime
        # Called after a loss, on any thread and perhaps twice. They must not block.
        self.listeners: set[Callable[[], None]] = set()
        # For the lock object, and for its group: a weak reference, and the entry that its release marks.
        self.holders: list[tuple[Callable[[], object], Entry]] = []
        self._connection = keeper.connection
        self.keeper = keeper
        self._renew_until: float = call.sent_at + response["waitedMs"] / 1000 + max_hold
        # No copy of the acquire can arrive later, so the service need not remember the release.
        self._was_sent_once = call.sends == 1 and response["status"] == 201 and "sessionId" not in request
        # Why the claim is over. Of several threads, the first to append decides.
        self._endings: list[str] = []
        self._prolong(call, response)

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "A held lock or session can't be pickled or copied. Pass lock.fencing_token to the other "
            "process, or hand the lock over with lock.detach() and client.adopt(handle)"
        )

    # ---- for any thread

    @property
    def ended(self) -> str | None:
        return self._endings[0] if self._endings else None

    @property
    def is_firing(self) -> bool:
        return self.outcome is not None

    def remaining(self) -> float:
        """Returns 0 if the claim is over. It reads the clock, so it is right even after a pause."""
        if self._endings:
            return 0.0
        left = self._time_left()
        if self.runtime.is_inherited:
            # The listeners belong to the parent.
            self._endings.append("forked")
        elif reason := self._reason_to_end(left):
            self._end(reason)
        return 0.0 if self._endings else left

    def end(self, reason: str) -> bool:
        """Returns False if the claim was over already."""
        return self.remaining() > 0 and self._end(reason)

    def leave(self) -> None:
        """If the caller is interrupted after this, the next tick sends the release."""
        self.is_left = True
        self.keeper.polled.add(self)
        self.end("released")

    def error(self) -> LockLostError | None:
        """Why the claim is not held."""
        if self.remaining() > 0:
            return None
        reason = self._endings[0]
        cause = self._cause
        if cause is None and self._renew_at >= self._renew_until:
            cause = HoldfastError("The lock was not renewed, because its max_hold had passed")
        return lost_error(self.name, reason, cause if reason == "expired" else None)

    def is_lost(self) -> bool:
        return self.remaining() == 0 and self._endings[0] not in _VOLUNTARY

    def _reason_to_end(self, left: float) -> str | None:
        return None if left > 0 else "expired"

    def _time_left(self) -> float:
        deadline, wall_offset = self._deadline
        return deadline - max(now(), wall_time() - wall_offset)

    def _end(self, reason: str) -> bool:
        renewal = self._renewal or self._own_renewal
        if reason == "expired" and self._cause is None and renewal is not None:
            self._cause = self._connection.timeout_of(renewal)
        self.keeper.polled.add(self)
        self._endings.append(reason)
        self._signal()
        return self._endings[0] == reason

    def _signal(self) -> None:
        try:
            if self.group is not None:
                self.group.ended(self)
            for notify in self.on_end:
                notify()
        finally:
            if self.listeners and self._endings[0] not in _VOLUNTARY:
                call_all(self.listeners)

    # ---- for the runtime's thread

    def join(self, group: GroupState) -> None:
        self.group = group
        self._report_deadline()
        if self._endings:
            group.ended(self)

    def is_in_block(self) -> bool:
        return self.entry is not None

    def is_unwanted(self) -> bool:
        if self.is_left or (self.entry is not None and self.entry.is_over()):
            return True
        is_dropped = self.is_scoped
        for holder, entry in self.holders:
            if entry.is_left:
                return True
            is_dropped = is_dropped and holder() is None
        return is_dropped

    def is_ending(self) -> bool:
        return bool(self._endings) or self.is_unwanted()

    def start(self) -> None:
        """Starts renewing."""
        self.keeper.held[self.token] = self
        if self.entry is not None:
            self.keeper.polled.add(self)
        self.keeper.fresh.add(self)

    def linked(self) -> None:
        # The service reports a loss to the socket that last renewed the claim.
        self._renew_at = now()
        self.schedule()

    def lose(self, reason: str) -> None:
        """The service has ended the claim."""
        self.is_in_grace = False
        self.end(reason)

    def tick(self) -> None:
        """Afterwards the claim is either dropped or scheduled for a later time."""
        moment, left = now(), self.time_to_keep()
        # Checked second, so that a claim which another thread has just left is not dropped unreleased.
        if self.is_unwanted():
            left = 0
            self.leave()
            # A failed release goes on in the background, which reports its own end.
            self._releasing = Job(self._release)
            self._releasing.start()
        if left == 0:
            self.stop()
            # The thread that ended the claim may have been interrupted.
            self._signal()
            return
        if moment >= self._renew_until:
            self._renew_at = math.inf
        elif moment >= self._renew_at and self._renewal is None:
            self._renew(moment + left)
        self.schedule()

    async def release(self) -> None:
        """Tells the service about a claim that the holder has left."""
        releasing, self._releasing = self._releasing, None
        if releasing is None:
            await self._release()
        else:
            await releasing.join()
            releasing.result()

    async def renew(self, change: Message, is_extension: bool) -> None:
        """Renews now, with a new TTL or metadata if `change` has them. It must not be cancelled."""
        give_up_at = now() + self._connection.timeout
        # The renewals ahead of this one began earlier, so they also time out earlier.
        if (ahead := self._own_renewal) is not None:
            self._queued_renewals = self._queued_renewals or deque()
            self._queued_renewals.append(Pending())
            await self._queued_renewals[-1]
            if now() >= give_up_at:
                raise self.error() or self._connection.timeout_of(ahead)
        try:
            outcome = await self._change(change, is_extension, give_up_at)
        finally:
            # A woken call that ends at once must find no queue, or the stack would grow with its length.
            queued, self._queued_renewals = self._queued_renewals, None
            while queued and self._own_renewal is None:
                queued.popleft().resolve(None)
            self._queued_renewals = queued
        if error := self.error() or failure_of(outcome):
            raise error

    async def downgrade(self) -> None:
        if self.remaining() > 0:
            call = Call(self._request("downgrade"), now() + self._connection.timeout)
            response = await self._connection.ask(call)
            if response.get("code") in _GONE:
                self.lose(response["code"])
            elif "code" in response:
                raise error_of(response)
        if error := self.error():
            raise error

    def discard(self) -> None:
        """Releases in the background. The service may keep a claim for longer than it was trusted."""
        self.leave()
        self.stop()
        if not self._is_release_sent and self.ended != "detached":
            self._is_release_sent = True
            self._abandon()

    def renew_last(self) -> None:
        """Leaves the claim to expire with a full TTL, unless its longest hold is over."""
        moment = now()
        if moment < self._renew_until and self._renewal is None:
            self._renew(moment + self._time_left())
        self._renew_until = moment

    def stop(self) -> None:
        """Stops renewing."""
        self.is_in_grace = False
        self.keeper.drop(self)
        if self.group is not None:
            # The thread that ended the claim may not have told the group yet.
            self.group.ended(self)
            self.group.set_deadline(self, None)
        for renewal in (self._renewal, self._own_renewal):
            if renewal is not None:
                self._connection.finish(renewal, lost_error(self.name, self._endings[0]))

    def schedule(self) -> None:
        self.keeper.deadlines.set(self.token, now() + self._time_left())
        if self._renewal is None and self._renew_at < self._renew_until:
            self.keeper.renewals.set(self.token, self._renew_at)
        else:
            self.keeper.renewals.remove(self.token)

    def release_request(self) -> Message:
        request = self._request("release")
        if self.outcome is not None:
            request["outcome"] = self.outcome
        return request

    def _report_deadline(self) -> None:
        if self.group is not None:
            self.group.set_deadline(self, self._deadline if self._has_own_deadline else None)

    def _was_lost(self, reason: str) -> None:
        """The release has shown that the service had ended the claim before."""
        self._endings[0] = reason
        if self.group is not None:
            self.group.ended(self)

    def _request(self, op: str) -> Message:
        return {"op": op, "name": self.name, "lockToken": self.token}

    def _abandon(self, failure: HoldfastError | None = None) -> None:
        if failure is None or failure.retryable:
            self._connection.abandon(self.release_request(), limits.RELEASE_RETRY)

    def time_to_keep(self) -> float:
        return max(0.0, self._time_left()) if self.is_in_grace else self.remaining()

    async def _release(self) -> None:
        finish = self._keep if self.keep_ms > 0 else self.instead_of_release
        if finish is not None and self._has_failed():
            finish = None
        # A claim that a close has signalled can still be released or kept.
        is_held = self.ended == "released" or self.is_in_grace
        if not is_held or self._is_release_sent:
            self.discard()
            return
        self._is_release_sent = True
        self.stop()
        if finish is not None:
            self.keeper.finishing += 1
            try:
                await finish()
            finally:
                self.keeper.finishing -= 1
            return
        call = Call(self.release_request(), now() + self._connection.timeout)
        if self._was_sent_once:
            call.request["sentOnce"] = True
        if call.op == "release" and not self.is_firing:
            self._connection.mark_early(call, self._confirmed)
        try:
            response = await self._connection.ask(call)
            if "code" in response and response["code"] not in _GONE:
                raise error_of(response)
        except HoldfastError as error:
            self._abandon(error)
            raise
        # Otherwise an earlier copy, or the TTL, may have ended the claim after the work was done.
        if "code" in response and call.sends == 1 and self._time_left() > 0:
            self._was_lost(response["code"])

    def _confirmed(self, outcome: Outcome) -> None:
        """The end of an early release, whose caller has gone on."""
        if isinstance(outcome, HoldfastError) or outcome.get("code") not in (None, *_GONE):
            self._not_confirmed(failure_of(outcome))

    def _not_confirmed(self, failure: HoldfastError | None) -> None:
        self._connection.warn_unreleased(self.name, failure)

    def _has_failed(self) -> bool:
        """A block that a close has told to stop has failed. A call of `release` decides for itself."""
        entries = [entry for _, entry in self.holders] + ([self.entry] if self.entry else [])
        if self.ended == "closed" and not any(entry.is_released_by_call for entry in entries):
            return True
        return any(entry.has_failed for entry in entries)

    async def _keep(self) -> None:
        """Renews for the last time. If that fails, the claim is left to expire."""
        call = Call(self._request("renew") | {"ttlMs": self.keep_ms}, now() + self._connection.timeout)
        call.is_final = True
        response = await self._connection.ask(call)
        if response.get("code") in _GONE:
            self._was_lost(response["code"])
        elif "code" in response:
            raise error_of(response)
        else:
            self.is_kept = True

    async def _change(self, change: Message, is_extension: bool, give_up_at: float) -> Outcome:
        earlier_ms, ttl_ms = self.pending_ttl_ms, change.get("ttlMs", math.inf)
        # Set before the check, so that a `detach` on another thread either sees it or prevents the request.
        self.pending_ttl_ms = min(earlier_ms, ttl_ms)
        if error := self.error():
            return error
        wall, moment = wall_time(), now()
        # The claim would be trusted only for the pending TTL. That is enough while it renews itself.
        if earlier_ms < ttl_ms < math.inf and (is_extension or self._renew_until < moment + ttl_ms / 1000):
            return ttl_pending(self.name, earlier_ms)
        # The service may apply a shorter TTL at once, and its response may never come.
        self._deadline = (min(moment + self._time_left(), _deadline_of(moment, ttl_ms / 1000)), wall - moment)
        self._report_deadline()
        self._renew_at = min(self._renew_at, moment + ttl_ms / 1000 / 3)
        give_up_at = min(now() + self._time_left(), give_up_at)
        call = self._own_renewal = Call(self._request("renew") | change, give_up_at)
        call.is_explicit, call.is_final, call.stays_open = True, self.is_firing, self._continue_with
        self.schedule()
        outcome: Outcome
        try:
            outcome = await self._connection.ask(call)
        except HoldfastError as failure:
            outcome = failure
        if not call.may_arrive_late(outcome):
            self.pending_ttl_ms = earlier_ms
        self._renewed(call, outcome)
        return outcome

    def _prolong(self, call: Call, response: Message) -> None:
        waited, left = response["waitedMs"] / 1000, response["expiresInMs"] / 1000
        if waited + left > self.pending_ttl_ms / 1000:
            # The late copy may arrive right after this request.
            waited, left = 0.0, self.pending_ttl_ms / 1000
        deadline = _deadline_of(call.sent_at, waited + left)
        self.ttl_ms = response["ttlMs"]
        # An automatic renewal may have overtaken this one.
        if call.sent_at >= self._renewed_at or deadline > self._deadline[0]:
            self._deadline = (deadline, call.wall_offset)
            self._report_deadline()
        self._renewed_at = max(self._renewed_at, call.sent_at)
        self._renew_at = call.sent_at + waited + left / 3 * (1 - limits.RENEWAL_JITTER * jitter.random())

    def _renew(self, give_up_at: float) -> None:
        # It has no TTL, so a late copy can't shorten the claim.
        call = Call(self._request("renew"), give_up_at)
        self._make_automatic(call)
        self._connection.submit(call)

    def _continue_with(self, call: Call) -> bool:
        """Takes over a renewal whose older copy has succeeded, unless the claim has one or needs none."""
        moment, left = now(), self.time_to_keep()
        if (
            left == 0
            or self._renewal is not None
            or moment >= self._renew_until
            or not self.keeper.holds(self)
        ):
            return False
        call.request, call.give_up_at = self._request("renew"), moment + left
        call.is_explicit = call.is_final = False
        self._make_automatic(call)
        self.schedule()
        return True

    def _make_automatic(self, call: Call) -> None:
        call.done = lambda outcome: self._renewed(call, outcome)
        call.stays_open = self._continue_with
        self._renewal = call

    def _renewed(self, call: Call, outcome: Outcome) -> None:
        # A response after the deadline does not revive the claim.
        left = self.time_to_keep()
        if call.is_explicit:
            self._own_renewal = None
        else:
            self._renewal = None
        if left == 0:
            return
        if isinstance(outcome, HoldfastError) or outcome.get("code") not in (None, *_GONE):
            self._cause = failure_of(outcome)
            if not call.is_explicit:
                # The claim may still hold, so it is tried again until the deadline.
                self._renew_at = now() + max(limits.RETRY_MIN, left / 3)
        elif "code" in outcome:
            self.lose(outcome["code"])
        else:
            if self._renewal is not None:
                self._connection.forget(self._renewal)
            self._cause = self._renewal = None
            self._prolong(call, outcome)
        if self.keeper.holds(self):
            self.schedule()


def call_all(listeners: set[Callable[[], None]]) -> None:
    # The stack calls all listeners, even if one raises.
    with ExitStack() as stack:
        for listener in listeners.copy():
            stack.callback(listener)


def _deadline_of(sent_at: float, seconds: float) -> float:
    return sent_at + seconds * (1 - limits.MARGIN_RATE) - limits.MARGIN
