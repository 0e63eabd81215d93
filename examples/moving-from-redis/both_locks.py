"""Holds locks in Redis, with redis-py, and in Holdfast. docs/guides/moving-from-redis.md explains when and why."""

import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from holdfast import Holdfast, LockGroup
from redis import Redis
from redis.exceptions import LockNotOwnedError, RedisError

# The rest of the TTL is a margin for clocks that run at different speeds.
TRUSTED_SHARE = 0.9


@contextmanager
def lock_both(
    redis: Redis, holdfast: Holdfast, names: Sequence[str], *, ttl: float, wait: float
) -> Iterator[tuple[Callable[[], None], LockGroup]]:
    """Yields a check that raises once any of the locks is lost, and Holdfast's locks.

    names: all locks that the work needs, in the order in which your other programs take them in Redis.
    wait: for each lock in Redis, and then for those in Holdfast.
    """
    with ExitStack() as stack:
        checks = [stack.enter_context(_extended_lock(redis, name, ttl, wait)) for name in names]
        locks = stack.enter_context(holdfast.lock_all(names, ttl=ttl, wait=wait))

        def assert_held() -> None:
            for check in checks:
                check()
            locks.assert_held()

        assert_held()  # A lock in Redis may have been lost during the wait.
        yield assert_held, locks
        assert_held()


@contextmanager
def _extended_lock(redis: Redis, name: str, ttl: float, wait: float) -> Iterator[Callable[[], None]]:
    """Holds one lock in Redis, and extends it on a thread. Yields a check for its loss."""
    lock = redis.lock(name, timeout=ttl, blocking_timeout=wait, thread_local=False)
    released = threading.Event()
    deadline = 0.0
    failure: RedisError | None = None

    def extend() -> None:
        nonlocal deadline
        sent_at = time.monotonic()
        lock.reacquire()
        deadline = sent_at + ttl * TRUSTED_SHARE

    def keep_extending() -> None:
        nonlocal failure
        try:
            while not released.wait(ttl / 3):
                extend()
        except RedisError as error:
            failure = error

    def check() -> None:
        # The deadline covers a Redis that doesn't respond at all.
        if failure is not None or time.monotonic() >= deadline:
            raise LockNotOwnedError("The lock in Redis was lost", lock_name=name) from failure

    with lock:
        extend()  # An acquire that has waited doesn't say when its TTL began.
        threading.Thread(target=keep_extending, daemon=True).start()
        try:
            yield check
        finally:
            released.set()
