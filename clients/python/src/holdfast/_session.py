"""A session, which is trusted and renewed like a lock, and the claims that are bound to it."""

from __future__ import annotations

from collections import OrderedDict
from functools import partial

from . import _limits as limits
from ._call import Call, Outcome, failure_of
from ._claim import Claim, Grant
from ._dialer import backoff
from ._errors import HoldfastError
from ._keeper import Keeper
from ._loop import now
from ._values import Message
from ._waiting import Caller

# Responses to a release that no retry would change.
_FINAL = (None, "not_held", "session_ended", "bad_request", "forbidden")
# In a keep-alive's list of forced claims, it says that there were too many to list.
_ALL = 0


class SessionClaim(Claim):
    def __init__(self, keeper: Keeper[Claim], grant: Grant) -> None:
        self.claims: set[BoundClaim] = set()
        # Claims that may end before the session, until a keep-alive has certainly renewed them.
        self.lagging: set[BoundClaim] = set()
        # The fencing tokens that the last keep-alive has listed as forced out. Other locks may have the same.
        self._forced: set[int] = set()
        # Claims to verify: now, and after the next keep-alive, because the last try has failed.
        self._suspects: OrderedDict[BoundClaim, None] = OrderedDict()
        self._unverified: set[BoundClaim] = set()
        self._open_verifies = 0
        # Open acquires, and those that wait in the client. They fail when the session ends.
        self.acquires: set[Call] = set()
        self.sleepers: set[Caller] = set()
        super().__init__(keeper, grant)

    def stop(self) -> None:
        super().stop()
        for claim in self.claims:
            claim.is_in_grace = False
        self.keeper.polled.update(self.claims)
        for call in list(self.acquires):
            self._connection.finish(call, session_ended())
        for caller in list(self.sleepers):
            caller.resolve(session_ended())

    def abandon(self, release: Message, tries: int = 0) -> None:
        """Retries a release while the session lives, because its keep-alives renew the claim."""

        def done(outcome: Outcome) -> None:
            is_final = not isinstance(outcome, HoldfastError) and outcome.get("code") in _FINAL
            if is_final:
                return
            if self.remaining() == 0:
                # The service may keep a session for longer than this client trusts it.
                if not self._is_release_sent:
                    self._connection.abandon(release, limits.RELEASE_RETRY)
                return
            if tries == 0:
                cause = failure_of(outcome)
                self.runtime.log.warning(f"Still trying to release the lock {call.name!r}: {cause}")
            self.abandon(release, tries + 1)

        pause = limits.RETRY_MIN + backoff(tries) if tries else 0.0
        call = Call(release, now() + pause + self._connection.timeout)
        call.done = done
        self._connection.submit(call, pause)

    def renew_in_time_for(self, claim: BoundClaim) -> None:
        """A claim that has missed the last keep-alive must get the next with two thirds of the TTL left."""
        deadline = claim._deadline[0]
        renew_at = deadline - self.ttl_ms / 1000 * 2 / 3
        if deadline < self._deadline[0] and renew_at < self._renew_at and self.keeper.holds(self):
            self._renew_at = renew_at
            self.schedule()

    def check(self, claim: BoundClaim) -> None:
        """The response to an acquire may come after the keep-alive that lists its claim."""
        if claim.fencing_token in self._forced or _ALL in self._forced:
            self._suspects[claim] = None
            self._verify_suspects()

    def _request(self, op: str) -> Message:
        return {"op": {"renew": "session.keepalive", "release": "session.end"}[op], "sessionId": self.token}

    def _signal(self) -> None:
        super()._signal()
        # The other claims notice the end when they are next asked, so a large session delays no signal.
        for claim in self.claims.copy():
            if claim.listeners or (claim.group and claim.group.awaits_loss()):
                claim.remaining()

    def _prolong(self, call: Call, response: Message) -> None:
        super()._prolong(call, response)
        for claim in self.lagging.copy():
            claim.kept_alive(call)
        self._forced = set(response.get("forced", ()))
        suspects, self._unverified = self._unverified, set()
        if _ALL in self._forced:
            suspects |= self.claims
        elif self._forced:
            suspects.update(claim for claim in self.claims if claim.fencing_token in self._forced)
        self._suspects.update(dict.fromkeys(suspects))
        self._verify_suspects()

    def _verify_suspects(self) -> None:
        while (
            self._suspects
            and self._open_verifies < limits.VERIFIES_OPEN_MAX
            and not self._connection.is_closing
        ):
            claim, _ = self._suspects.popitem(last=False)
            if claim.remaining() > 0:
                call = Call(claim._request("verify"), now() + self._connection.timeout)
                call.done = partial(self._verified, claim)
                self._open_verifies += 1
                self._connection.submit(call)

    def _verified(self, claim: BoundClaim, outcome: Outcome) -> None:
        self._open_verifies -= 1
        if isinstance(outcome, HoldfastError) or "code" in outcome:
            self._unverified.add(claim)
        elif outcome.get("current") is False:
            claim.lose("not_held")
        self._verify_suspects()


class BoundClaim(Claim):
    """It shares the deadline of its session as soon as that is safe, and then needs no visits."""

    def __init__(self, session: SessionClaim, grant: Grant) -> None:
        super().__init__(session.keeper, grant)
        self.session = session
        self.has_lock_delay: bool = grant.call.request.get("lockDelayMs", 0) > 0
        self._granted_at = now()

    def start(self) -> None:
        session = self.session
        session.claims.add(self)
        if session._renewal is None and session._time_left() <= self._time_left():
            self._has_own_deadline = False
        else:
            session.lagging.add(self)
            session.renew_in_time_for(self)
        super().start()
        session.check(self)

    def linked(self) -> None:
        """The session's keep-alives report a forced release."""

    def is_in_block(self) -> bool:
        return super().is_in_block() or self.session.is_in_block()

    def is_ending(self) -> bool:
        return bool(self.session._endings) or super().is_ending()

    def stop(self) -> None:
        super().stop()
        self.session.claims.discard(self)
        self.session.lagging.discard(self)

    def lose(self, reason: str) -> None:
        super().lose(reason)
        if reason in ("expired", "session_ended"):
            self.session.lose(reason)

    def kept_alive(self, call: Call) -> None:
        if self.time_to_keep() == 0:
            return
        # A keep-alive that was sent before the grant may not have renewed this claim.
        if call.sent_at >= self._granted_at:
            self._has_own_deadline = False
            self.session.lagging.discard(self)
            self.keeper.deadlines.remove(self.token)
            self._report_deadline()
        else:
            self.session.renew_in_time_for(self)

    def _abandon(self, failure: HoldfastError | None = None) -> None:
        # The one request that ends a living session releases all its claims.
        if not (self.session.is_left and self.session.ended in ("released", "closed")):
            self.session.abandon(self._request("release"))

    def _not_confirmed(self, failure: HoldfastError | None) -> None:
        super()._not_confirmed(failure)
        self._abandon()

    def schedule(self) -> None:
        if self._has_own_deadline:
            self.keeper.deadlines.set(self.token, now() + self._time_left())

    def _time_left(self) -> float:
        return super()._time_left() if self._has_own_deadline else self.session._time_left()

    def _reason_to_end(self, left: float) -> str | None:
        session = self.session
        is_first = left <= 0 and self._has_own_deadline and self._deadline < session._deadline
        if session.remaining() > 0 or is_first:
            return super()._reason_to_end(left)
        return "closed" if session.ended == "closed" else "session_ended"

    def _renew(self, give_up_at: float) -> None:
        """The session's keep-alive renews the claim."""


def session_ended() -> HoldfastError:
    error = HoldfastError("The session has ended")
    error.code = "session_ended"
    return error
