"""The open calls of a client, and its link to a server. Everything here runs on the runtime's thread.

A new link sends all open calls again, in order and with the same tokens, so nothing takes effect twice.
A forced release has no token, so it fails with `outcome_unknown` instead.

    idle -> dialing -> linked -> dialing                    the link broke
               |         |-----> linked and moving          the server has too many clients
               |         `-----> linked and dialing         the server is silent, drains or can't serve
               `-> idle, and every open call fails          every server rejects the client
    any -> closing: only releases and renewals go on -> closed
"""

from __future__ import annotations

import asyncio
import copy
import logging
import math
from collections.abc import Callable
from typing import Protocol

from . import _limits as limits
from ._call import CUT_OFF, Call, Outcome
from ._dialer import Dialer, Settings, backoff
from ._early import EarlyReleases
from ._errors import (
    ClosedError,
    HoldfastError,
    UnavailableError,
    error_of,
    subject_of,
    unavailable_error,
    unknown_outcome,
)
from ._flow_control import FlowControl
from ._leaving import RENEWALS, Delays, LateRenewals
from ._link import PING, Link
from ._loop import now, wall_time
from ._open_calls import OpenCalls
from ._owner import process_owner
from ._runtime import Runtime
from ._values import Message

_RELEASES = ("release", "session.end")
_WHILE_CLOSING = (*_RELEASES, *RENEWALS)


class Listener(Protocol):
    def linked(self) -> None: ...

    def started_over(self) -> None:
        """The client has given up its cluster, and with it all locks."""

    def event(self, message: Message) -> None:
        """Gets the messages that belong to no call."""

    def late_event(self, message: Message) -> None:
        """Gets those of a replaced link."""

    def release_left(self) -> bool:
        """Begins the releases that interrupted holders did not get to. Returns whether there were any."""

    def tick(self) -> float:
        """Returns the seconds until the first held lock ends, or infinity."""


class Connection:
    def __init__(self, runtime: Runtime, settings: Settings, listener: Listener) -> None:
        self.runtime = runtime
        self.timeout = settings.timeout
        self.is_closing = False
        self._settings = settings
        self._listener = listener
        # A child process gets a connection of its own.
        self._default_owner = process_owner()
        self._dialer = Dialer(
            runtime, settings, self._pause_max, self._report, self._start_over, self._leave_older_copy
        )
        self.cluster = self._dialer.cluster
        self._dialing: asyncio.Task[None] | None = None
        self._moving: asyncio.Task[None] | None = None
        self._link: Link | None = None
        self._flow_control = FlowControl()
        self._linked_at = 0.0
        self._replaced: dict[Link, LateRenewals] = {}
        self._calls = OpenCalls()
        self._open = self._calls.by_id
        self._last_id = 0
        self._early = EarlyReleases()
        # Why no server can be reached. None while a link works.
        self._trouble: HoldfastError | None = None
        # Seconds without a message. A pause of this process does not count.
        self._quiet = 0.0
        # Seconds for which no server has responded, or has accepted the wait or watch `_stalled`.
        self._outage = 0.0
        self._stalled: Call | None = None
        # The reasons of this outage that have had their warning.
        self._warned: set[str] = set()
        self._left_at = -math.inf
        # The last two times that the client left a server because of a rejection, oldest first.
        self._left_for_rejection_at: tuple[float, float] = (-math.inf, -math.inf)
        self._delays = Delays(self._open)
        # While it dials although the link responds: for how long, and the call that the server can't serve.
        self._search_until: float | None = None
        self._leaving_for: Call | None = None
        self._ticker: asyncio.TimerHandle | None = None
        self._idle_at = 0.0
        self._lock_time_left = math.inf
        self._is_retired = False
        self._is_closed = False

    # ---- calls

    def submit(self, call: Call, pause: float = 0.0) -> None:
        if self.is_closing and self._is_too_late(call):
            call.resolve(ClosedError())
            return
        if pause > 0:
            self._register(call)
            self.resend_after(call, pause)
        else:
            self.send(call)
        self._wake()

    def _is_too_late(self, call: Call) -> bool:
        return self._is_closed or (not call.is_final and (call.op not in _WHILE_CLOSING or call.is_explicit))

    async def ask(self, call: Call) -> Message:
        """For a job. Returns the final response, which may have an error code."""
        if self.is_closing and self._is_too_late(call):
            raise ClosedError
        try:
            self.submit(call)
            outcome = await call
        except BaseException:
            self.forget(call)
            raise
        if isinstance(outcome, HoldfastError):
            raise outcome
        return outcome

    def mark_early(self, release: Call, confirmed: Callable[[Outcome], None]) -> None:
        """If an interim response ends the caller's wait, `confirmed` gets the final outcome."""
        if self._settings.early_release and not self.is_closing and self.runtime.can_finish_later:
            self._early.mark(release, confirmed)

    def forget(self, call: Call) -> None:
        self._calls.remove(call)
        self._flow_control.backlog.pop(call.id, None)

    def resend_after(self, call: Call, pause: float) -> None:
        self._calls.resend_at(call, now() + pause)

    def abandon(self, release: Message, retry_for: float) -> None:
        """Ends any claim or wait of the token in the background."""
        self.submit(Call(release, now() + max(self.timeout, retry_for)))

    def notify(self, request: Message) -> None:
        """Sends a request that concerns only the current socket, and ignores the response."""
        if self._link is not None:
            self._last_id += 1
            self._link.send({"id": self._last_id, **request})

    def send(self, call: Call) -> None:
        """Each copy gets a new id, so a response is never taken for that of a later copy."""
        if call.may_have_forced():
            self.finish(call, UnavailableError("Its connection was replaced"))
            return
        self._register(call)
        if self._link is None:
            self._dial()
            return
        if self._flow_control.holds_back(call):
            return
        # In this order, a pause between the two readings can only shorten a lock.
        wall = wall_time()
        call.sent_at = now()
        call.wall_offset = wall - call.sent_at
        if call.sends == 0:
            call.first_sent_at = call.sent_at
        call.sends += 1
        call.silent_for = 0.0
        request = {"id": call.id, **call.request}
        wait = call.wait_until - call.sent_at
        if wait > 0:
            request["waitMs"] = math.ceil(min(wait, limits.WAIT_MAX) * 1000)
        if wait > limits.CONTINUE_AFTER:
            call.resend_at = call.sent_at + limits.CONTINUE_AFTER
        if call.op == "session.open" or (call.op in ("acquire", "adopt") and "sessionId" not in request):
            request.setdefault("owner", self._default_owner)
        if call.is_early and self._link.has_early_release:
            request["early"] = True
        self._link.send(request)
        if self._flow_control.count(call):
            self._link.send(PING)

    def timeout_of(self, call: Call) -> HoldfastError:
        """Explains why the call has no result."""
        trouble, rejection = self.cluster.doubt or self._trouble, call.rejection
        message = str(trouble or "No response came in time")
        if rejection is None:
            return unavailable_error(message, trouble)
        error = unavailable_error(f"{message}; the last response was {rejection}", trouble or rejection)
        error.request_id = rejection.request_id
        return error

    def _register(self, call: Call) -> None:
        if call.id:
            self.forget(call)
        call.id = self._last_id = self._last_id + 1
        call.first_id = call.first_id or call.id
        call.resend_at = math.inf
        self._calls.add(call)

    def finish(self, call: Call, outcome: Outcome) -> None:
        if call.id not in self._open:
            return
        self.forget(call)
        if call.op == "release":
            self._early.ended(call, self._last_id)
        if call.may_have_forced() and isinstance(outcome, HoldfastError):
            outcome = unknown_outcome(outcome)
        if call.done is not None:
            call.done(outcome)
        elif isinstance(outcome, HoldfastError):
            self.warn_unreleased(call.name, outcome)

    def warn_unreleased(self, name: str, cause: object) -> None:
        self.runtime.log.warning(f"{subject_of(name)} may stay held until its TTL ends: {cause}")

    def _received(self, link: Link, message: Message) -> None:
        if link is not self._link:
            self._received_late(link, message)
            return
        if self._quiet >= limits.SILENCE and self._search_until is None:
            self._stop_dialing()
        self._quiet = 0.0
        self._trouble = None
        self.cluster.found()
        number = message.get("id")
        if number is not None and number in self._open:
            self._responded(link, self._open[number], message)
        elif number == PING["id"]:
            for call in self._flow_control.acknowledge():
                self.send(call)
        elif message.get("event") == "move":
            if self._dialing is None and self._moving is None and self._may_move():
                self._moving = self.runtime.spawn(self._move(link, message["below"]))
        elif number is None:
            self._listener.event(message)

    def _received_late(self, link: Link, message: Message) -> None:
        renewals = None if self.cluster.is_replaced(link) else self._replaced.get(link)
        if renewals is not None and (older_copy := renewals.succeeded(message)):
            self._renewed_late(*older_copy, message)
        else:
            self._listener.late_event(message)

    def _renewed_late(self, call: Call, sent_at: float, wall_offset: float, success: Message) -> None:
        last_copy = call.sent_at, call.wall_offset
        call.sent_at, call.wall_offset = sent_at, wall_offset
        self._delays.renewed(call, now())
        call.resolve(success)
        if call.stays_open is not None and call.stays_open(call):
            call.sent_at, call.wall_offset = last_copy
            call.first_sent_at = call.sent_at
            # It has a later timeout now.
            self._calls.resend_at(call, call.resend_at)
        else:
            self.forget(call)

    def _may_move(self) -> bool:
        return not self.is_closing and not any(call.may_have_forced() for call in self._open.values())

    def _responded(self, link: Link, call: Call, message: Message) -> None:
        self._calls.responded(call)
        code = message.get("code")
        if code is not None:
            self._reconsider(link, code, call)
        elif call is self._leaving_for:
            self._stop_dialing()
        if code is None and call.op in RENEWALS:
            self._delays.renewed(call, now())
        if code is None and self._dialing is None:
            self._dialer.tries = 0
        if call.is_early and message.get("event") == "released":
            self._early.return_early(call)
            self._calls.resend_at(call, math.inf)
        # A wait is in the queue, or a watch is in place. A later watch of the name may have replaced it.
        elif "event" in message or (call.op == "watch" and code in (None, "cancelled")):
            call.retries = 0
            call.rejection = None
            self._calls.unconfirmed.pop(call, None)
            call.settle(message)
        elif call.op == "force" and code == "outcome_unknown":
            self.finish(call, unknown_outcome(error_of(message)))
        elif self._early.is_doubtful(call, message):
            # If the call's time runs out first, it fails as a timeout.
            error = UnavailableError("doubtful, because a release of this client was not confirmed yet")
            pause = min((call.give_up_at - now()) / 3, limits.BACKOFF_WAITING_MAX, backoff(call.retries))
            self._retry_after(call, error, pause)
        elif code is None or not self._retry(call, message):
            self.finish(call, message)

    def _retry(self, call: Call, response: Message) -> bool:
        """Schedules another copy if the error concerns the server and not the call."""
        code = response["code"]
        # A wait is `cancelled` when a late copy from an earlier link replaces it.
        if response["status"] <= 502 and code not in ("rate_limited", "cancelled"):
            return False
        if call.yields_to(response):
            return False
        error = error_of(response)
        left = call.give_up_at - now()
        longest = limits.BACKOFF_WAITING_MAX if call.wait_until else limits.BACKOFF_MAX
        pause = error.retry_after / 2 + min(left / 3, longest, backoff(call.retries))
        if pause + limits.TICK >= left:
            return False
        self._retry_after(call, error, pause)
        return True

    def _retry_after(self, call: Call, error: HoldfastError, pause: float) -> None:
        self.runtime.log.routine(logging.DEBUG, f"Retrying {call.op} of {call.name!r} after {error}")
        call.rejection = error
        call.retries += 1
        self.resend_after(call, pause)

    # ---- the link

    def _reconsider(self, link: Link, code: str, call: Call) -> None:
        """Looks for another server if the error says that this one can't serve."""
        is_cut_off = code in CUT_OFF or (code == "internal" and call.op in RENEWALS)
        earlier, last = self._left_for_rejection_at
        may_leave = self._dialing is None and now() - earlier > limits.AVOID_INTERVAL
        if code == "overloaded":
            self._delays.overloaded(now())
        elif code == "draining":
            self._dialer.draining_url = link.url
            self._search(math.inf)
        elif is_cut_off and len(self._settings.urls) > 1 and link is self._link and may_leave:
            self._left_for_rejection_at = (last, now())
            self._leave(link, call, f"it responded with {code}")

    def _check_calls(self, link: Link, elapsed: float, moment: float) -> None:
        """Leaves a server that holds calls. Even a single URL may lead to another process next time."""
        calls, tried_since = self._calls.watched(), max(self._linked_at, self._left_at)
        for call in calls:
            if call.silent_for is not None:
                call.silent_for += elapsed
        if overdue := self._delays.overdue_renewal(calls, tried_since, moment):
            self._leave(link, overdue, "a renewal is overdue")
        if self._dialing is None and (delayed := self._delays.reason_to_leave(calls, moment)):
            self._leave(link, delayed, "a response is overdue")

    def _leave(self, link: Link, call: Call, why: str) -> None:
        if link is self._link and self._dialing is None:
            self.runtime.log.routine(logging.WARNING, f"Trying to replace {link.url}: {why}")
            self._left_at, self._leaving_for = now(), call
            self._dialer.avoid(link.url)
            self._search(limits.SEARCH)

    def _search(self, seconds: float, kept: Link | None = None) -> None:
        """Dials although the link responds. `kept` stays in use if its server is among the nearest."""
        self._search_until = now() + seconds
        self._dial(kept)

    def _dial(self, kept: Link | None = None) -> None:
        if self._dialing is None:
            self._stop_moving()
            self._dialing = self.runtime.spawn(self._connect(kept))

    async def _move(self, current: Link, below: float) -> None:
        link = await self._dialer.find_less_loaded(current, below)
        self._moving = None
        if link is not None:
            self._switch(link)

    def _stop_moving(self) -> None:
        if self._moving is not None:
            self._moving.cancel()
        self._moving = None

    def _stop_dialing(self) -> None:
        if self._dialing is not None:
            self._dialing.cancel()
        self._dialing = self._search_until = self._leaving_for = None

    async def _connect(self, kept: Link | None) -> None:
        try:
            link = await self._dialer.find(kept.url if kept else "")
        except HoldfastError as error:
            self._dialing = None
            self._hang_up()
            for call in list(self._open.values()):
                # Callers raise it on different threads, so each gets its own.
                self.finish(call, copy.copy(error))
            return
        # A server that drains must not be kept.
        is_optional = self._search_until not in (None, math.inf) and self._quiet < limits.SILENCE
        self._dialing = self._trouble = self._search_until = self._leaving_for = None
        if kept is not None and kept is self._link and kept.url == link.url and is_optional:
            link.close()
        else:
            self._switch(link)

    def _switch(self, link: Link) -> None:
        if self._link is not None:
            self._replaced[self._link] = LateRenewals(self._open)
            self.runtime.loop.call_later(limits.OVERLAP, self._close_replaced, self._link, link)
        self._link, self._linked_at, self._quiet = link, now(), 0.0
        self._flow_control = FlowControl()
        link.start(self._received, self._disconnected)
        for call in list(self._open.values()):
            self.send(call)
        self._listener.linked()

    def _start_over(self) -> None:
        self._close_links()
        self._listener.started_over()

    def _leave_older_copy(self) -> None:
        if (link := self._link) is not None and (error := self.cluster.mismatch(link)):
            link.close()
            self._disconnected(link, error)

    def _close_replaced(self, link: Link, successor: Link) -> None:
        has_waits = self._flow_control.backlog or any(call.is_rejoining() for call in self._calls.waits)
        if (has_waits and successor is self._link) or self._replaced[link].are_awaited():
            self.runtime.loop.call_later(limits.OVERLAP, self._close_replaced, link, successor)
            return
        del self._replaced[link]
        link.close()

    def _disconnected(self, link: Link, error: HoldfastError) -> None:
        if link is not self._link:
            return
        self._link = None
        # A link that only carried waits may have worked for hours without a final response.
        if self._dialing is None:
            has_worked = now() - self._linked_at > limits.BACKOFF_MAX
            self._dialer.tries = 1 if has_worked else max(1, self._dialer.tries)
        if self._ticker is not None:
            self._report(error)
            self._dial()

    def _hang_up(self) -> None:
        self._stop_dialing()
        self._stop_moving()
        self._dialer.tries = 0
        self._close_links()

    def _close_links(self) -> None:
        for link in (self._link, *self._replaced):
            if link is not None:
                link.close()
        self._link = None

    def _report(self, error: HoldfastError) -> None:
        self.runtime.log.routine(
            logging.DEBUG if self._trouble else logging.WARNING, f"Reconnecting: {error}"
        )
        self._trouble = error
        if self._warned:
            self._warn_of_new_reason()

    def _pause_max(self) -> float:
        """A lock is lost if its renewal is late, so the pauses between attempts shrink with its time."""
        longest = limits.BACKOFF_WAITING_MAX if self._calls.waits else limits.BACKOFF_MAX
        return max(limits.RETRY_MIN, min(longest, self._lock_time_left / 3))

    def _check_link(self, link: Link, elapsed: float) -> None:
        """A silent server may only be slow, so its link stays until there is a new one."""
        before, self._quiet = self._quiet, self._quiet + elapsed
        if before < limits.PING_AFTER <= self._quiet:
            link.send(PING)
        if self._quiet < limits.SILENCE:
            if self._search_until is not None and now() > self._search_until:
                self._stop_dialing()
            # The client may have left a near server for a distant one.
            if self._dialing is None and self._dialer.end_avoidance() and len(self._settings.urls) > 1:
                self._search(limits.SEARCH, link)
            return
        error = UnavailableError(f"No response from {link.url}")
        if self._quiet > limits.SILENCE + self._settings.patience:
            link.close()
            self._disconnected(link, error)
        elif self._dialing is None:
            self._report(error)
            self._dial()

    def _check_progress(self, elapsed: float) -> None:
        """Elections and watches retry for ever, so an outage would otherwise never show."""
        is_linked = self._link is not None and self._quiet < limits.SILENCE
        if is_linked and self._stalled not in self._calls.unconfirmed:
            self._stalled, self._outage = next(iter(self._calls.unconfirmed), None), 0.0
            self._warned.clear()
        elif self._open:
            self._outage += elapsed
            if self._outage >= min(self.timeout, limits.OUTAGE_WARNING):
                self._warn_of_new_reason()

    def _warn_of_new_reason(self) -> None:
        call = self._stalled or next(iter(self._open.values()), None)
        reason = f"{self.cluster.doubt or self._trouble or (call and call.rejection and call.rejection.code)}"
        if call is None or reason in self._warned:
            return
        if len(self._warned) >= limits.OUTAGE_REASONS_MAX:
            self._warned.clear()
        self._warned.add(reason)
        urls = ", ".join(self._settings.urls)
        self.runtime.log.warning(f"Holdfast is unavailable at {urls}, still trying: {self.timeout_of(call)}")

    # ---- ticks, which run while there is something to do

    def _wake(self) -> None:
        if self._ticker is None:
            self.runtime.active.add(self)
            self._idle_at = now() + limits.LINGER
            self._tick_after(limits.TICK)

    def restart_ticks(self) -> None:
        """An exception may have ended the ticks, or the dialing, which the next tick begins again."""
        if self._dialing is not None and self._dialing.done():
            self._stop_dialing()
        self._stop_moving()
        # A tick that is still to come must not be put off, because exceptions may keep coming.
        if self._ticker is None or self._ticker.when() <= now():
            if self._ticker is not None:
                self._ticker.cancel()
            self._tick_after(0)

    def _tick_after(self, delay: float) -> None:
        self._ticker = self.runtime.loop.call_later(delay, self._tick, delay)

    def _tick(self, elapsed: float) -> None:
        self._lock_time_left = self._listener.tick()
        moment = now()
        has_more = self._handle_due_calls(moment)
        self._check_progress(elapsed)
        if self._open or self._lock_time_left < math.inf:
            self._idle_at = moment + limits.LINGER
            if self._link is not None:
                self._check_calls(self._link, elapsed, moment)
                self._check_link(self._link, elapsed)
            elif self._open:
                self._dial()
        elif moment >= self._idle_at or self._is_retired:
            self._rest()
            return
        pause = min(limits.TICK, self._lock_time_left - (now() - moment))
        self._tick_after(0.0 if has_more else max(0.0, pause))

    def _handle_due_calls(self, moment: float) -> bool:
        """Ends or resends the calls whose time has come. Returns whether any may be left."""
        self._calls.index()
        for _ in range(limits.CALLS_PER_TICK):
            if (call := self._calls.first_due(moment)) is None:
                return False
            if moment >= call.give_up_at:
                self.finish(call, self.timeout_of(call))
            else:
                self.send(call)
        return True

    def _rest(self) -> None:
        if self._ticker is not None:
            self._ticker.cancel()
        self._ticker = None
        self.runtime.active.discard(self)
        self._stop_dialing()
        if self._link is None or self._is_retired:
            self._hang_up()

    # ---- the end

    def has_releases(self) -> bool:
        return self._listener.release_left() or any(
            call.op in _RELEASES or call.is_final for call in self._open.values()
        )

    def awaits_confirmations(self) -> bool:
        return self._early.are_awaited()

    def warn_at_exit(self) -> None:
        for name in self._early.names():
            self.warn_unreleased(name, "the process exits before its release is confirmed")

    def hang_up_if_idle(self) -> None:
        if not self.has_releases() and self._listener.tick() == math.inf and not self._open:
            self._rest()
            self._hang_up()

    def retire(self) -> None:
        """The client is no longer referenced. The link closes once its locks and calls have ended."""
        self._is_retired = True
        if self._ticker is None:
            self._hang_up()

    def begin_closing(self) -> None:
        self.is_closing = True
        for call in list(self._open.values()):
            if self._is_too_late(call):
                self.finish(call, ClosedError())

    async def flush(self) -> None:
        """Returns when the releases have their responses, or after a short time. Early ones get longer."""
        give_up_at = now() + limits.FINISH
        while True:
            # Calls that other threads have just made need a turn of the loop to arrive.
            await asyncio.sleep(limits.POLL)
            if not self._open or (now() >= give_up_at and not self._early.are_awaited()):
                return

    async def close(self) -> None:
        await self.flush()
        self._is_closed = self._is_retired = True
        self._rest()
        for call in list(self._open.values()):
            self.finish(call, ClosedError())
