"""Watches and elections during an outage."""

import asyncio
from typing import Any

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import AsyncHoldfast, BadRequestError, Holdfast, HoldfastError, UnavailableError, _limits


def state(revision: int, queue: int = 0) -> dict[str, Any]:
    holders = [{"fencingToken": 1, "mode": "exclusive", "expiresInMs": 1_000 * revision}]
    return {"name": "a", "held": True, "holders": holders, "queueLength": queue, "revision": revision}


@pytest.fixture(autouse=True)
def frequent_checks(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_limits, "WATCH_CHECK", 0.001)
    service.manual = {"get"}


def test_a_timeout_ends_only_its_own_watch(client: Holdfast, service: Service) -> None:
    patient = in_background(client.watch("a").__next__)
    request = service.next("watch")
    with pytest.raises(UnavailableError, match="The watch of 'a' may be out of date"):
        next(client.watch("a", timeout=0.1))
    request.push(event="changed", **state(1))
    assert patient.result(PATIENCE).revision == 1


def test_an_async_watch_has_a_timeout_too(service: Service) -> None:
    async def read() -> None:
        async with AsyncHoldfast(service.url) as client:
            await anext(client.watch("a", timeout=0.1))

    with pytest.raises(UnavailableError):
        asyncio.run(read())


def test_checks_report_only_changes(client: Holdfast, service: Service) -> None:
    watch = client.watch("a", timeout=PATIENCE)
    reading = in_background(watch.__next__)
    service.next("get").respond(200, **state(5))
    assert reading.result(PATIENCE).revision == 5
    reading = in_background(watch.__next__)
    for read in (state(6), state(4, queue=1), state(7, queue=2)):
        service.next("get").respond(200, **read)
    assert reading.result(PATIENCE).revision == 7


@pytest.mark.parametrize(("status", "code"), [(403, "forbidden"), (503, "unavailable")])
def test_a_failed_check_ends_the_watch(client: Holdfast, service: Service, status: int, code: str) -> None:
    reading = in_background(client.watch("a", timeout=PATIENCE).__next__)
    rejection = "overloaded" if status == 503 else code
    service.next("get").reject(status, rejection, retryAfterMs=1_000_000)
    error = reading.exception(PATIENCE)
    assert isinstance(error, HoldfastError) and error.code == code and rejection in str(error)
    service.next("unwatch")


def test_an_invalid_timeout_is_named(client: Holdfast) -> None:
    with pytest.raises(BadRequestError, match="timeout"):
        next(client.watch("a", timeout=0))


@pytest.mark.parametrize("op", ["watch", "acquire"])
def test_a_call_that_is_never_accepted_is_logged(
    service: Service, op: str, caplog: pytest.LogCaptureFixture
) -> None:
    service.manual = {op}
    with Holdfast(service.url, timeout=0.3) as client:
        in_background(lambda: next(client.watch("a")) if op == "watch" else client.acquire("a", wait=600))
        until(lambda: any("still trying" in text for text in caplog.messages))
