"""What the locks and sessions of both interfaces share. It runs on the callers' threads."""

from __future__ import annotations

import math
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from . import _limits as limits
from ._base import Acquirer, BaseClient, Operation, nothing_to_undo
from ._blocks import Entry
from ._claim import Claim
from ._core import Core
from ._errors import HoldfastError, LockLostError, contexts_of, lost_error, session_bound
from ._group import Group
from ._group_acquire import release_all
from ._mailbox import Topic
from ._options import Seconds, boolean_of, change_of, keep_ms_of, seconds_of
from ._scopes import is_entered_by_with
from ._session import BoundClaim, SessionClaim
from ._stop import Stop, is_stopped
from ._telemetry import WorkSpan
from ._values import Handle, Message
from ._work import mark_returned


class LossFlag:
    """The state of a `lost` event. It reads the clock, as a caller may run before the client's thread."""

    def __init__(self, state: Claim | Group, stop: Stop | None) -> None:
        super().__init__()
        self._state = state
        self._stop = stop
        self._wakers: set[Callable[[], None]] = set()
        # A program may set the event itself, to stop its own loop.
        self._was_set = False

    def is_set(self) -> bool:
        return self._was_set or self._state.is_lost() or is_stopped(self._stop)

    def __bool__(self) -> bool:
        return self.is_set()

    def __repr__(self) -> str:
        return f"<lost: {self.is_set()}>"

    def set(self) -> None:
        self._was_set = True
        for wake in self._wakers.copy():
            wake()

    def clear(self) -> None:
        self._was_set = False

    def _time_to_next_check(self) -> float:
        return min(
            limits.BLOCK_MAX if self._stop is None else limits.TICK, self._state.remaining() or math.inf
        )

    @contextmanager
    def _waking(self, wake: Callable[[], None]) -> Iterator[None]:
        groups = [self._wakers, self._state.listeners]
        try:
            for group in groups:
                group.add(wake)
            yield
        finally:
            for group in groups:
                group.discard(wake)


class EndFlag(LossFlag):
    """The state of an `ended` event, which any end of the claims sets, and so does a `stop`."""

    def __init__(self, state: Claim | Group, claims: Sequence[Claim], stop: Stop | None) -> None:
        super().__init__(state, stop)
        for claim in claims:
            claim.on_end += (self.set,)

    def is_set(self) -> bool:
        return self._was_set or self._state.remaining() == 0 or is_stopped(self._stop)

    def __repr__(self) -> str:
        return f"<ended: {self.is_set()}>"


class Held:
    """One lock, several that are held together, or a session."""

    # The event that cancels the campaign or firing which holds this lock.
    _stop: Stop | None = None
    # The span of the block that has acquired this lock.
    _span: WorkSpan | None = None

    def __init__(self, claims: Sequence[Claim]) -> None:
        self._claims = claims
        self._state = claims[0] if len(claims) == 1 else Group(claims)
        self._entry = Entry()
        self._polled = claims[0].keeper.polled
        for claim in claims:
            claim.holders.append((weakref.ref(self), self._entry))

    def remaining(self) -> float:
        """Seconds for which the lock can be trusted without another renewal. 0 if it is not held."""
        left = self._state.remaining()
        return 0.0 if is_stopped(self._cancellation()) else left

    def assert_held(self) -> None:
        """Raises `LockLostError` unless the lock can be trusted now, and its firing is not cancelled."""
        if is_stopped(self._cancellation()) and not self._is_lost():
            raise lost_error(self._claims[0].name, "cancelled")
        self._check()

    def _cancellation(self) -> Stop | None:
        """The stop of a campaign sets only `ended`, but that of a firing fails every check."""
        return self._stop if self._claims[0].is_firing else None

    def _check(self) -> None:
        if error := self._state.error():
            raise error

    def _is_lost(self) -> bool:
        return self._state.is_lost()

    def _loss(self) -> LockLostError | None:
        is_lost = self._state.is_lost() and not all(claim.is_kept for claim in self._claims)
        return self._state.error() if is_lost else None

    def _set_keep(self, keep: Seconds) -> None:
        keep_ms = keep_ms_of(keep, isinstance(self._claims[0], BoundClaim | SessionClaim))
        for claim in self._claims:
            claim.keep_ms = keep_ms

    def _abandon(self) -> None:
        for claim in self._claims:
            claim.leave()

    def _release(self) -> list[Operation]:
        """The lock counts as released from now on. A child process leaves its parent's locks alone."""
        self._abandon()
        runtime = self._claims[0].runtime
        work = self._claims[0].release if len(self._claims) == 1 else partial(release_all, self._claims)
        return [] if runtime.is_inherited else [Operation(runtime, work, None, self._upkeep())]

    def _report_ends(self) -> None:
        for claim in self._claims:
            if claim.report_end is not None:
                claim.report_end()

    def _upkeep(self) -> Topic:
        return Topic([claim.name for claim in self._claims], is_upkeep=True)

    def _enter(self) -> None:
        self._polled.update(self._claims)
        is_scoped = is_entered_by_with()
        for claim in self._claims:
            claim.is_scoped |= is_scoped
            claim.entry = claim.entry or self._entry

    def _leave(self, failure: HoldfastError | None, error: BaseException | None) -> None:
        """Ends a block. `failure` is that of the release, and `error` is what the block raised."""
        loss = self._loss()
        if loss is None and failure is not None:
            # Nothing retries a failed `keep`, so the work may run again too early.
            if error is None and any(claim.keep_ms for claim in self._claims):
                raise failure
            # The work was done under the lock, and the release goes on in the background.
            runtime = self._claims[0].runtime
            runtime.post(partial(runtime.log.warning, f"The release of {self!r} failed: {failure}"))
        # KeyboardInterrupt, SystemExit and cancellations go on.
        if loss is None or isinstance(error, LockLostError) or not isinstance(error, Exception | None):
            return
        if not self._entry.has_failed:
            mark_returned(loss)
        raise loss from error or loss.__cause__


class OneLock(Held):
    def __init__(self, claim: Claim) -> None:
        super().__init__((claim,))

    @property
    def name(self) -> str:
        return self._claims[0].name

    @property
    def fencing_token(self) -> int:
        """Rises with each grant. Pass it to the resource, which must reject lower ones than it has seen."""
        return self._claims[0].fencing_token

    @property
    def lock_token(self) -> str:
        """The secret that renews and releases this claim."""
        return self._claims[0].token

    def detach(self) -> Handle:
        """Stops renewing and leaves the lock held. Another client must `adopt` it before its TTL ends."""
        claim = self._claims[0]
        if isinstance(claim, BoundClaim):
            raise session_bound("detached")
        if not claim.end("detached"):
            self._check()
        # A shorter TTL that the holder has asked for applies even without a response.
        ttl_ms = int(min(claim.ttl_ms, claim.pending_ttl_ms))
        handle = Handle(
            name=claim.name, lockToken=claim.token, fencingToken=claim.fencing_token, ttlMs=ttl_ms
        )
        if claim.pending_ttl_ms < math.inf:
            handle["pendingTtlMs"] = int(claim.pending_ttl_ms)
        return handle

    def _renew(self, ttl: Seconds | None, metadata: object, is_extension: bool = False) -> Operation:
        claim, change = self._claims[0], change_of(ttl, metadata)
        self._check()
        if isinstance(claim, BoundClaim):
            raise session_bound("renewed alone")
        return Operation(claim.runtime, partial(claim.renew, change, is_extension), None, self._upkeep())

    def _extend(self, additional_time: Seconds, replace_ttl: bool) -> Operation:
        ttl = seconds_of("additional_time", additional_time, 0, limits.TTL_MAX)
        if not boolean_of("replace_ttl", replace_ttl):
            ttl = max(limits.TTL_MIN, self._claims[0].remaining() + ttl)
        return self._renew(ttl, None, is_extension=True)

    def _campaigns_again(self, error: LockLostError) -> bool:
        """Whether the campaign outlasts a leadership that ended with this error. If so, logs the loss."""
        claim = self._claims[0]
        if not claim.is_lost() or claim.runtime.is_inherited:
            return False
        # The cleanup after a signal may have noticed the loss, whose error then hides the signal's.
        for hidden in contexts_of(error):
            if isinstance(hidden, KeyboardInterrupt | SystemExit):
                raise hidden
        if claim.ended != "closed":
            cause = f" ({error.__cause__!r})" if error.__cause__ else ""
            sequel = "" if is_stopped(self._stop) else ". Campaigning again"
            claim.runtime.post(partial(claim.runtime.log.warning, f"{error}{cause}{sequel}"))
        return True

    def _downgrade(self) -> Operation:
        self._check()
        claim = self._claims[0]
        return Operation(claim.runtime, claim.downgrade, nothing_to_undo, self._upkeep())

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.name!r} fencing_token={self.fencing_token}>"


class BaseSession(Acquirer, Held):
    def __init__(self, client: BaseClient, fields: Message, claim: SessionClaim) -> None:
        super().__init__((claim,))
        self._client = client
        self._session = claim
        self._defaults = {"sessionId": claim.token} | (
            {"owner": fields["owner"]} if "owner" in fields else {}
        )

    @property
    def session_id(self) -> str:
        """The secret that renews and ends this session."""
        return self._claims[0].token

    def _core(self) -> Core:
        if self._claims[0].runtime.is_inherited:
            self.assert_held()
        return self._client._core()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} ttl={self._claims[0].ttl_ms / 1000:g}>"
