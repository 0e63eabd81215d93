"""The blocking interface."""

from __future__ import annotations

import inspect
import math
import threading
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from functools import cached_property, partial, wraps
from typing import TYPE_CHECKING, Any, Self, Unpack, overload

from . import _limits as limits
from ._base import Acquirer, BaseClient, check_not_decorated, for_election, inherited_watch, nothing_to_undo
from ._blocks import Blocks, Entry, Exit
from ._claim import Claim
from ._errors import HoldfastError, LockHeldError, LockLostError
from ._held import BaseSession, EndFlag, Held, LossFlag, OneLock
from ._loop import now
from ._naming import Naming, namer_of
from ._once import Firing, OnceResult
from ._options import LockOptions, Seconds, name_of, names_of
from ._stop import Stop, StoppedError, is_stopped, with_stop
from ._telemetry import WorkSpan, ending
from ._threads import new_waiter
from ._values import Handle, LockState, state_of
from ._watch import Watch
from ._work import Returned, check_decorated, check_work, finished


class _LostEvent(LossFlag, threading.Event):
    def wait(self, timeout: float | None = None) -> bool:
        until = now() + (math.inf if timeout is None else timeout)
        waiter = new_waiter()
        with self._waking(waiter.wake):
            while True:
                seconds = min(until - now(), self._time_to_next_check())
                if self.is_set() or seconds <= 0:
                    return self.is_set()
                if waiter.wait(seconds):
                    return True


class _EndedEvent(EndFlag, _LostEvent):
    pass


class _Blocking(Held):
    @cached_property
    def lost(self) -> threading.Event:
        """Set, and true, when the lock can't be trusted any more. A release does not set it.

        The `stop` of `once` sets it too.
        """
        return _LostEvent(self._state, self._cancellation())

    @cached_property
    def ended(self) -> threading.Event:
        """Like `lost`, but also set just before a release, and by the `stop` of a campaign."""
        return _EndedEvent(self._state, self._claims, self._stop)

    def release(self, *, keep: Seconds | None = None) -> None:
        """Raises `LockLostError` if the lock was lost before. A second release does nothing.

        keep: leaves the lock held for this long from now. Default: the option of its acquire.
        """
        if keep is not None:
            self._set_keep(keep)
        self._entry.is_released_by_call |= not self._entry.is_left
        self._entry.is_left = True
        self._polled.update(self._claims)
        try:
            for operation in self._release():
                operation.run()
        except HoldfastError:
            if not self._is_lost():
                raise
        finally:
            self._report_ends()
        if loss := self._loss():
            raise loss

    def __enter__(self) -> Self:
        try:
            self._enter()
        except BaseException:
            self._entry.has_failed = True
            self._abandon()
            raise
        return self

    def __exit__(self, _type: object, error: BaseException | None, _traceback: object) -> None:
        self._entry.has_failed = error is not None
        self._entry.is_left = True
        failure = None
        try:
            self.release()
        except HoldfastError as caught:
            failure = caught
        self._leave(failure, error)


class Lock(OneLock, _Blocking):
    """A held lock, which renews itself. As a context manager it is released at the end of the block."""

    def renew(self, *, ttl: Seconds | None = None, metadata: Mapping[str, Any] | None = None) -> None:
        """Renews the lock now. A `ttl` also applies to later renewals, and `metadata` replaces the old.

        It also works after `max_hold`. Calls for one lock take turns, and that wait counts toward `timeout`.
        """
        self._renew(ttl, metadata).run()

    def extend(self, additional_time: Seconds, replace_ttl: bool = False) -> None:
        """Renews with `additional_time` as the TTL, plus the remaining time unless `replace_ttl` is set.

        Fails with the code `ttl_pending` if the lock could not be trusted for that long.

        This replaces the lock's TTL. So for redis-py's `reacquire()`, pass the original TTL to `renew`.
        """
        self._extend(additional_time, replace_ttl).run()

    def downgrade(self) -> None:
        """Makes an exclusive lock shared. Stop writing first: readers may come in even if the call fails."""
        self._downgrade().run()


class LockGroup(_Blocking):
    """Several held locks, in the order in which they were named. It is lost if one of them is."""

    def __init__(self, claims: list[Claim]) -> None:
        super().__init__(claims)
        self._locks = [Lock(claim) for claim in claims]

    def __getitem__(self, index: int) -> Lock:
        return self._locks[index]

    def __iter__(self) -> Iterator[Lock]:
        return iter(self._locks)

    def __len__(self) -> int:
        return len(self._locks)

    def __repr__(self) -> str:
        return f"<LockGroup {self._locks}>"


def _leave[H: _Blocking](
    entry: Entry, context: Blocks[H], kind: object, error: BaseException | None, traceback: object
) -> None:
    entry.has_failed = error is not None
    entry.is_left = True
    for held in context._take(entry):
        with ending(held._span, error):
            held.__exit__(kind, error, traceback)


class LockContext[H: _Blocking](Blocks[H]):
    """Holds a lock during a `with` block, or during each call of the function that it decorates.

    Leaving the block raises `LockLostError` if the lock was lost meanwhile.

    Each block releases its own claim, on whichever thread it ends, so one object can serve all requests, also
    in an `ExitStack`. If different functions call `__enter__` and `__exit__` directly while blocks overlap,
    the calls can't be paired, and the last exit releases all their claims.

    A signal handler can raise at any point. A `with` statement on this object and the decorators always
    release. One on a `Lock` or `Session` releases at the latest when that is garbage-collected (CPython up to
    3.15), which a stored traceback delays. A `finally` clause or an `ExitStack`'s exit can be skipped, and
    the lock then stays held until you release it, or it expires after you close the client.
    """

    def __enter__(self) -> H:
        looked_up = self._looked_up(inspect.currentframe())
        entry = looked_up or Entry()
        span = WorkSpan.start(self._kind, self._names)
        try:
            held: H = self._acquire_for(entry)
            if span is not None:
                held._span, span.claims = span, held._claims
            entry.held = held
            if looked_up is None:
                self._direct.enter(entry)
        except BaseException as error:
            entry.has_failed = entry.is_left = True
            if span is not None:
                span.end(error)
            raise
        return held

    if TYPE_CHECKING:

        def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None: ...

    else:
        __exit__ = Exit(_leave)

    def __call__[**P, R](self, function: Callable[P, R]) -> Callable[P, R]:
        return _decorated(function, lambda *_args, **_kwargs: self)


def _decorated[**P, R, H: _Blocking](
    function: Callable[P, R], context_for: Callable[..., LockContext[H]]
) -> Callable[P, R]:
    # The body of such a function would run after the release.
    if inspect.iscoroutinefunction(function):
        raise TypeError("use AsyncHoldfast to decorate an async function")
    check_decorated(function)

    @wraps(function)
    def locked(*args: P.args, **kwargs: P.kwargs) -> R:
        returned: Returned[R] = Returned()
        with returned, context_for(*args, **kwargs):
            returned.value = finished(function, function(*args, **kwargs))
        return returned.value

    return locked


class _Locks(Acquirer):
    """The calls that acquire locks."""

    def lock(self, name: str, **options: Unpack[LockOptions]) -> LockContext[Lock]:
        """Returns a context manager and decorator that acquires the lock and releases it."""
        check_not_decorated(name)
        kind = "" if "_standby" in options else "lock"
        return LockContext(partial(self.acquire, name, **options), takes_entry=True, kind=kind, names=(name,))

    def locked[**P, R](
        self, name: Naming, **options: Unpack[LockOptions]
    ) -> Callable[[Callable[P, R]], Callable[P, R]]:
        """Returns a decorator that derives the name of the lock from the arguments of each call.

        name: a template such as "order/{order.id}", or a function that gets the arguments.

        The name must be the same in every process. So a template raises `BadRequestError` for sets, dicts
        with several items and default reprs, at any depth.

        It also rejects a value that would not exclude an equal one: the float 42.0, Decimal("1.50"), or a
        datetime with an offset from UTC. Give it a format, such as "{amount:.2f}", or convert the time to
        UTC.

        What the client can't judge works, with one warning per type: a class with its own `__str__`, or a
        format such as "%B". A function's result is checked only for memory addresses.
        """

        def decorate(function: Callable[P, R]) -> Callable[P, R]:
            name_for = namer_of(name, function)
            return _decorated(
                function, lambda *args, **kwargs: self.lock(name_for(*args, **kwargs), **options)
            )

        return decorate

    def lock_all(self, names: Iterable[str], **options: Unpack[LockOptions]) -> LockContext[LockGroup]:
        """Like `lock`, with `acquire_all`."""
        names = names_of(names)
        return LockContext(
            partial(self.acquire_all, names, **options), takes_entry=True, kind="group", names=names
        )

    def elect(self, name: str, **options: Unpack[LockOptions]) -> LockContext[Lock]:
        """Like `lock`, but waits without a limit by default. The block is one leadership."""
        return self.lock(name, **for_election(options))

    @overload
    def campaign[R](
        self,
        name: str,
        lead: Callable[[Lock], R],
        *,
        stop: None = None,
        **options: Unpack[LockOptions],
    ) -> R: ...

    @overload
    def campaign[R](
        self,
        name: str,
        lead: Callable[[Lock], R],
        *,
        stop: Stop,
        **options: Unpack[LockOptions],
    ) -> R | None: ...

    def campaign[R](
        self,
        name: str,
        lead: Callable[[Lock], R],
        *,
        stop: Stop | None = None,
        **options: Unpack[LockOptions],
    ) -> R | None:
        """Calls `lead` for each leadership, and campaigns again whenever one is lost.

        `lead` must stop at `ended`. If it ends without a loss, this call resigns and ends in the same way.

        stop: an event that cancels the campaign. It sets the leader's `ended`, and the lock stays held until
            `lead` has returned. If there is no result of `lead`, the call returns None.
        """
        check_work("lead", lead)
        options = with_stop(options, stop)
        while not is_stopped(stop):
            leadership = None
            try:
                with self.elect(name, **options) as leadership:
                    leadership._stop = stop
                    return finished(lead, lead(leadership))
            except StoppedError:
                break
            except LockLostError as error:
                if leadership is None or not leadership._campaigns_again(error):
                    raise
        return None

    def acquire(self, name: str, **options: Unpack[LockOptions]) -> Lock:
        """Raises `LockHeldError` if the lock is held, or `WaitTimeoutError` if it still is after `wait`.

        A call that fails or is interrupted leaves nothing held.
        """
        lock: Lock = self._acquire(Lock, name, options).run()
        return lock

    def try_acquire(self, name: str, **options: Unpack[LockOptions]) -> Lock | None:
        """Like `acquire`, but returns None if the lock is held."""
        try:
            return self.acquire(name, **options)
        except LockHeldError:
            return None

    def acquire_all(self, names: Iterable[str], **options: Unpack[LockOptions]) -> LockGroup:
        """Acquires all locks or none, in an order that prevents deadlocks. `wait` is the total time."""
        group: LockGroup = self._acquire_all(LockGroup, names, options).run()
        return group


class Session(BaseSession, _Locks, _Blocking):
    """Renews all its locks with one request. As a context manager it ends with the block."""

    def end(self) -> None:
        """Releases all its locks. Raises `LockLostError` if the session was lost before."""
        self.release()


class Holdfast(_Locks, BaseClient):
    """A blocking client. Threads can share it, and a child process can go on using it after a fork.

    The parent's locks and sessions count as lost in the child. A client can be pickled, with its key, unless
    it has an `ssl_context`. One that is garbage-collected closes its socket once its locks have ended, and
    none delays the interpreter's exit by more than half a second, except that an early release that is not on
    disk yet gets the rest of its `timeout`.

    Log handlers and the `api_key` function may block, because they don't run on the thread that renews the
    locks. A garbage collection that takes two thirds of a TTL can lose locks.
    """

    def session(self, *, ttl: Seconds | None = None, owner: str | None = None) -> Session:
        """Opens a session, whose locks are renewed and released together. The defaults are the client's."""
        session: Session = self._open_session(Session, ttl, owner).run()
        return session

    def adopt(self, handle: Handle, *, max_hold: Seconds = math.inf) -> Lock:
        """Takes over a detached lock. Raises `LockLostError` if it has ended, or was adopted before."""
        lock: Lock = self._adopt(Lock, handle, max_hold).run()
        return lock

    def once[R](
        self,
        name: str,
        key: str,
        work: Callable[[Lock], R],
        *,
        stop: Stop | None = None,
        **options: Unpack[LockOptions],
    ) -> OnceResult[R]:
        """Calls `work` for the firing of a job that `key` names, unless a caller has done so successfully.

        The first caller runs `work` under the lock `name`. The others wait, by default without a limit, and
        return as soon as it has succeeded. If it raises, loses the lock or dies, the next caller runs it.
        Once the lock's `lost` is set, `work` has failed whatever it returns. `close` lets it finish.
        If the success can't be recorded, the error has the code `not_recorded`. Work that is or returns a
        generator or coroutine raises `TypeError`, because a call would not run its body.

        keep: how long a success is remembered. By default 24 hours, and while it is among the job's last 100.
        stop: an event that cancels the call, which raises an error with the code `cancelled`. The lock's
            checks, such as `lost` and `assert_held`, report it, but it stays held until `work` has returned.
        """
        firing: Firing[R] = Firing(self, name, key, work, options, stop)
        turn: LockContext[Lock] = LockContext(
            lambda _entry: firing.turn(Lock, _entry).run(), takes_entry=True
        )
        with firing.attempt(), turn as lock:
            firing.begin(lock)
            firing.returned.value = work(lock)
            firing.succeed(lock)
        return firing.result

    def get(self, name: str) -> LockState:
        """Reads the current state of a lock."""
        return state_of(self._query("get", name, {}).run())

    def verify(self, name: str, fencing_token: int) -> bool:
        """Whether the fencing token holds the lock at this moment."""
        return bool(self._verify(name, fencing_token).run()["current"])

    def watch(self, name: str, *, timeout: Seconds | None = None) -> Generator[LockState]:
        """Yields the state of a lock now and after each change. A slow reader gets only the newest.

        It outlasts any outage, unless it has a `timeout`: it then raises `UnavailableError` once the
        service has not confirmed the state for that long.
        """
        watch, core = Watch(name_of(name), timeout), self._core()
        try:
            core.runtime.post(partial(core.watches.start, watch))
            while not core.runtime.is_inherited:
                yield core.runtime.run(watch.next, nothing_to_undo)
            raise inherited_watch()
        finally:
            core.runtime.post(partial(core.watches.stop, watch))

    def list(
        self, prefix: str = "", *, owner: str | None = None, page_size: int = limits.PAGE_SIZE
    ) -> Generator[LockState]:
        """Yields the held locks, and reads them page by page. The list is neither sorted nor a snapshot."""
        cursor = None
        while True:
            page = self._list(prefix, owner, page_size, cursor).run()
            for lock in page["locks"]:
                yield state_of(lock)
            if not (cursor := page.get("nextCursor")):
                return

    def force_release(self, name: str, *, reason: str, fencing_token: int | None = None) -> int:
        """Ends all claims on a lock, or only one, and returns their number. It needs the `admin` right.

        If it may have taken effect, it fails with `outcome_unknown`, because a retry could evict the next
        holder.
        """
        return int((self._force_release(name, reason, fencing_token).run())["released"])

    def close(
        self, *, grace: Seconds | None = None, release_locks: bool = False, release: bool = True
    ) -> None:
        """Fails open calls, signals the loss of all locks, waits for their holders, and disconnects.

        It never shortens a lock. That of a `with` block or a decorator is renewed until its work ends. Any
        other that is still held is logged and left to expire with a full TTL, unless its holder releases it.
        Only the options of the first call count.

        All that begins when the last running firing of `once` has ended. Until then, it only ends elections,
        leaderships and other calls of `once`. If the wait ends first, the client finishes closing after the
        firing. It does not wait for a firing on the calling thread, as in a signal handler.

        grace: the longest wait. By default 2 seconds, or 0 without `release`.
        release_locks: releases the locks and sessions that would be left to expire, even if their holders
            are still working. Use it for a lock that is held for the life of the process, or in a test.
            Unless you set `grace`, the wait is then only for blocks and firings.
        release: if False, the client disconnects after the wait, so that even the locks of blocks expire.
            Running firings are lost at once.
        """
        for operation in self._close(release, release_locks, grace, threading.get_ident()):
            operation.run()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_details: object) -> None:
        self.close()
