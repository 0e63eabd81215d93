"""Signal handlers, log handlers and token functions that raise or block."""

import asyncio
import itertools
import logging
import sys
import threading
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import AsyncHoldfast, Holdfast, _limits


class TimeLimit(Exception):
    pass


def at_point(number: int, handler: Callable[[], object]) -> Callable[[FrameType, str, Any], None]:
    """A profiler that calls the handler where a signal could: as a function begins or a C call ends."""
    points = itertools.count()

    def profile(frame: FrameType, event: str, _argument: Any) -> None:
        is_in_client = frame.f_globals.get("__name__", "").startswith("holdfast")
        if is_in_client and event in ("call", "c_return") and next(points) == number:
            handler()

    return profile


@pytest.mark.parametrize("form", ["with", "shared object", "group", "decorator", "session"])
# Python ignores an exception in a generator that it discards.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_no_interrupt_leaves_a_lock_held(client: Holdfast, service: Service, form: str) -> None:
    shared, session = client.lock("a"), client.session()
    contexts: dict[str, Callable[[], Any]] = {
        "with": lambda: client.lock("a"),
        "shared object": lambda: shared,
        "group": lambda: client.lock_all(["a", "b"]),
        "session": lambda: session.lock("a"),
    }
    # As an error tracker does, this keeps the frames of the tracebacks alive.
    errors: list[TimeLimit] = []

    def interrupt() -> None:
        errors.append(TimeLimit())
        raise errors[-1]

    def block() -> None:
        with contexts[form]() as _lock:
            pass

    task = shared(lambda: None) if form == "decorator" else block
    for number in itertools.count():
        try:
            sys.setprofile(at_point(number, interrupt))
            task()
        except TimeLimit:
            pass
        finally:
            sys.setprofile(None)
        if len(errors) == number:
            break
    assert len(errors) > 50
    until(lambda: service.tokens_of("acquire") <= service.tokens_of("release"))


def test_no_cancellation_leaves_a_lock_held(service: Service) -> None:
    client = AsyncHoldfast(service.url, timeout=PATIENCE)

    async def main() -> None:
        for number in itertools.count():
            task = asyncio.create_task(client.lock("a")(asyncio.sleep)(0))
            sys.setprofile(at_point(number, task.cancel))
            await asyncio.wait([task])
            sys.setprofile(None)
            if not task.cancelled():
                assert number > 50
                return

    asyncio.run(main())
    until(lambda: service.tokens_of("acquire") <= service.tokens_of("release"))


def test_a_signal_handler_that_blocks_delays_no_other_thread(client: Holdfast) -> None:
    results: list[None] = []

    def handler() -> None:
        results.append(in_background(lambda: client.acquire("b").release()).result(PATIENCE))

    for number in itertools.count():
        try:
            sys.setprofile(at_point(number, handler))
            with client.lock("a") as lock:
                lock.lost.wait(0)
        finally:
            sys.setprofile(None)
        if len(results) == number:
            break
    assert len(results) > 50


class StuckHandler(logging.Handler):
    def __init__(self) -> None:
        super().__init__()
        self.may_go_on = threading.Event()
        self.messages: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.messages.append(record.getMessage())
        self.may_go_on.wait(2 * PATIENCE)


@pytest.fixture
def stuck() -> Iterator[StuckHandler]:
    handler = StuckHandler()
    logging.getLogger("holdfast").addHandler(handler)
    yield handler
    handler.may_go_on.set()
    logging.getLogger("holdfast").removeHandler(handler)


def test_a_stuck_log_handler_delays_neither_renewal_nor_loss(
    client: Holdfast, service: Service, stuck: StuckHandler, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_limits, "LOG_QUEUE_MAX", 2)
    lock = client.acquire("a", ttl=600)
    service.next("acquire").socket.close()
    until(lambda: stuck.messages)
    renewal = service.next("renew")
    for _ in range(5):
        renewal.push(id=None, status=500, code="internal")
    renewal.force()
    assert lock.lost.wait(PATIENCE)
    stuck.may_go_on.set()
    until(lambda: any("dropped" in message for message in stuck.messages))


def test_a_stuck_token_function_does_not_delay_renewal(service: Service) -> None:
    may_return = threading.Event()

    def token() -> str:
        may_return.wait(2 * PATIENCE)
        return "token"

    may_return.set()
    with Holdfast(service.url, api_key=token, timeout=PATIENCE) as client:
        client.acquire("a", ttl=600)
        may_return.clear()
        service.next("acquire").socket.close()
        service.next("renew")
    may_return.set()


def test_methods_of_a_name_run_only_on_the_callers_thread(client: Holdfast) -> None:
    threads = {threading.current_thread()}

    class Name(str):
        def __hash__(self) -> int:
            threads.add(threading.current_thread())
            return super().__hash__()

    client.acquire_all([Name("a")]).release()
    assert len(threads) == 1
