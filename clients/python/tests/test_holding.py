"""Changing a held lock, its longest and shortest hold, elections and derived names."""

import asyncio
import time
from contextlib import closing, suppress
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import (
    AsyncHoldfast,
    AsyncLock,
    BadRequestError,
    ClosedError,
    Holdfast,
    HoldfastError,
    Lock,
    LockLostError,
)


@pytest.mark.parametrize("first_copy", ["responded", "resent", "failed"])
def test_a_shorter_ttl_counts_from_its_sending_until_no_copy_can_arrive(
    client: Holdfast, service: Service, first_copy: str
) -> None:
    lock = client.acquire("a", ttl=600)
    service.manual = {"renew"}
    renewing = in_background(lambda: lock.renew(ttl=100, metadata={"step": 2}))
    change = service.next("renew")
    assert (change["ttlMs"], change["metadata"]) == (100_000, {"step": 2})
    assert lock.remaining() < 100
    service.manual = set()
    if first_copy == "failed":
        change.reject(500, "internal")
    else:
        change.grant() if first_copy == "responded" else change.socket.close()
    assert bool(renewing.exception(PATIENCE)) == (first_copy == "failed")
    lock.renew(ttl=900)
    assert (lock.remaining() > 100) == (first_copy == "responded")
    assert lock.detach().get("pendingTtlMs") == (None if first_copy == "responded" else 100_000)


def test_an_older_renewal_does_not_undo_a_shorter_ttl(client: Holdfast, service: Service) -> None:
    lock = client.acquire("a", ttl=600)
    service.manual = {"renew"}
    service.next("acquire").socket.close()
    automatic = service.next("renew")
    service.manual = set()
    lock.renew(ttl=100)
    automatic.grant(200, ttlMs=600_000, expiresInMs=600_000)
    client.acquire("b")
    assert lock.remaining() < 100


def test_changes_take_turns_and_end_with_a_release(service: Service) -> None:
    async def main() -> None:
        client = AsyncHoldfast(service.url, timeout=PATIENCE)
        lock = await client.acquire("a", ttl=600)
        changes = [asyncio.create_task(lock.renew(ttl=ttl)) for ttl in (300, 200, 100)]
        await asyncio.create_task(client.acquire("b"))
        assert service.requests["renew"].qsize() == 1
        service.next("renew").grant()
        assert service.next("renew")["ttlMs"] == 200_000
        await lock.release()
        results = await asyncio.gather(*changes, return_exceptions=True)
        assert [getattr(result, "reason", None) for result in results] == [None, "released", "released"]

    service.manual = {"renew"}
    asyncio.run(asyncio.wait_for(main(), PATIENCE))


def test_extend_adds_to_the_remaining_time(client: Holdfast) -> None:
    lock = client.acquire("a", ttl=600, max_hold=0)
    lock.extend(600)
    assert 1100 < lock.remaining() < 1200
    lock.extend(200, replace_ttl=True)
    assert 100 < lock.remaining() < 200


@pytest.mark.parametrize("change", ["rejected", "ignored"])
def test_the_holders_own_renewals_do_not_hold_up_the_automatic_ones(
    client: Holdfast, service: Service, change: str
) -> None:
    def report() -> None:
        while lock.remaining() > 0:
            with suppress(HoldfastError):
                lock.renew(metadata={"step": 2})

    service.manual = {"renew"}
    lock = client.acquire("a", ttl=6)
    in_background(report)
    while "metadata" in (request := service.next("renew")):
        if change == "rejected":
            request.reject(403, "forbidden")
    # By now, another change has been sent or is still open.
    time.sleep(0.05)
    request.grant(200)
    until(lambda: lock.remaining() > 6 or lock.lost)
    assert not lock.lost
    lock.release()


def test_an_open_change_limits_an_automatic_renewal(client: Holdfast, service: Service) -> None:
    service.manual = {"renew"}
    lock = client.acquire("a", ttl=600)
    in_background(lambda: lock.renew(ttl=100))
    # A new link resends the change, and then renews all locks.
    service.next("renew").socket.close()
    assert service.next("renew")["ttlMs"] == 100_000
    service.next("renew").grant(200, expiresInMs=600_000)
    client.acquire("b")
    assert 0 < lock.remaining() < 100


@pytest.mark.parametrize("max_hold", [0, 9_000])
def test_an_extension_beyond_a_pending_ttl_fails(client: Holdfast, service: Service, max_hold: int) -> None:
    lock = client.acquire("a", ttl=600, max_hold=max_hold)
    service.manual = {"renew"}
    extending = in_background(lambda: lock.extend(100, replace_ttl=True))
    first_copy = service.next("renew")
    service.manual = set()
    first_copy.socket.close()
    extending.result(PATIENCE)
    with pytest.raises(HoldfastError, match=r"ttl_pending.* 100 s"):
        lock.extend(3_600)
    assert all(request.get("ttlMs", 0) <= 100_000 for request in list(service.requests["renew"].queue))
    lock.extend(100, replace_ttl=True)
    assert 50 < lock.remaining() < 100


def test_not_even_a_reconnect_renews_after_max_hold(client: Holdfast, service: Service) -> None:
    lock = client.acquire("a", ttl=1.5, max_hold=0)
    client.acquire("b")
    service.next("acquire").socket.close()
    assert lock.lost.wait(PATIENCE)
    assert lock.lock_token not in service.tokens_of("renew")
    with pytest.raises(LockLostError, match="expired") as caught:
        lock.release()
    assert "max_hold" in str(caught.value.__cause__)


def test_a_lock_is_kept_only_after_work_that_succeeded(client: Holdfast, service: Service) -> None:
    with suppress(OSError), client.lock("block", keep=60), client.acquire_all(["group"], keep=60):
        raise OSError
    client.acquire("overridden", keep=60).release(keep=0)
    with client.lock("done", keep=60):
        pass
    client.close()
    assert [one["name"] for one in service.requests["release"].queue] == ["group", "block", "overridden"]
    assert [(one["name"], one["ttlMs"]) for one in service.requests["renew"].queue] == [("done", 60_000)]


def test_a_part_of_a_group_is_not_kept(client: Holdfast, service: Service) -> None:
    service.manual = {"acquire"}
    in_background(lambda: client.acquire_all(["a", "b"], keep=60))
    service.next("acquire").grant()
    service.next("acquire").reject(409, "lock_held")
    assert service.next("release")["name"] == "a"


def test_a_failed_keep_is_raised_and_releases_nothing(client: Holdfast, service: Service) -> None:
    service.manual = {"renew"}
    working = in_background(client.lock("a", keep=60)(lambda: None))
    service.next("renew").reject(500, "internal")
    assert "internal" in str(working.exception(PATIENCE))
    client.close()
    assert service.requests["release"].empty()


def test_a_rejected_change_leaves_the_lock_held(client: Holdfast) -> None:
    session = client.session()
    lock, bound = client.acquire("a"), session.acquire("b")
    calls: list[tuple[Any, dict[str, Any], str]] = [
        (lock.release, {"keep": 0.5}, "bad_request"),
        (lock.renew, {"ttl": "5"}, "bad_request"),
        (lock.renew, {"metadata": {"a": object()}}, "bad_request"),
        (lock.extend, {"additional_time": -1}, "bad_request"),
        (session.acquire, {"name": "c", "max_hold": 5}, "bad_request"),
        (session.acquire, {"name": "c", "keep": 5}, "session_bound"),
        (bound.release, {"keep": 5}, "session_bound"),
        (bound.renew, {}, "session_bound"),
    ]
    for call, options, code in calls:
        with pytest.raises(HoldfastError) as caught:
            call(**options)
        assert caught.value.code == code
    assert min(lock.remaining(), bound.remaining()) > 0


def test_a_campaign_goes_on_after_each_loss_until_the_close(client: Holdfast, service: Service) -> None:
    reactions = ["close", "raise", "return"]

    def lead(leadership: Lock) -> None:
        reaction = reactions.pop()
        client.close(grace=0) if reaction == "close" else service.next("acquire").force()
        assert leadership.lost.wait(PATIENCE)
        if reaction == "raise":
            leadership.assert_held()

    with pytest.raises(ClosedError):
        client.campaign("a", lead)
    assert not reactions


def test_the_loss_of_another_lock_ends_a_campaign(client: Holdfast, service: Service) -> None:
    other = client.acquire("other")
    other.detach()
    with pytest.raises(LockLostError, match="other"):
        client.campaign("a", lambda _leadership: other.assert_held())
    assert service.next("release")["name"] == "a"


def test_a_loss_cancels_an_async_leader(service: Service) -> None:
    leaderships: list[AsyncLock] = []

    async def lead(leadership: AsyncLock) -> int:
        leaderships.append(leadership)
        if len(leaderships) < 3:
            service.next("acquire").force()
            await asyncio.Event().wait()
        return len(leaderships)

    campaign = AsyncHoldfast(service.url, timeout=PATIENCE).campaign("a", lead)
    assert asyncio.run(asyncio.wait_for(campaign, PATIENCE)) == 3
    assert leaderships[-1].lock_token in service.tokens_of("release")


def test_a_loss_does_not_hide_a_signal_from_a_campaign(client: Holdfast, service: Service) -> None:
    def lead(leadership: Lock) -> None:
        acquire = service.next("acquire")
        assert not service.tokens_of("release")
        try:
            raise KeyboardInterrupt
        finally:
            acquire.force()
            leadership.lost.wait(PATIENCE)
            leadership.assert_held()

    with pytest.raises(KeyboardInterrupt):
        client.campaign("a", lead)


@pytest.mark.parametrize("cleanup", ["is cancelled", "raises the loss"])
def test_a_loss_does_not_hide_a_cancellation_from_a_campaign(service: Service, cleanup: str) -> None:
    leaderships: list[AsyncLock] = []

    async def lead(leadership: AsyncLock) -> None:
        leaderships.append(leadership)
        assert len(leaderships) == 1
        try:
            campaign.cancel()
            await asyncio.Event().wait()
        finally:
            service.next("acquire").force()
            if cleanup == "raises the loss":
                until(lambda: leadership.lost)
                leadership.assert_held()
            await asyncio.Event().wait()

    loop = asyncio.new_event_loop()
    campaign = loop.create_task(AsyncHoldfast(service.url, timeout=PATIENCE).campaign("a", lead))
    with closing(loop), pytest.raises(asyncio.CancelledError):
        loop.run_until_complete(campaign)


@pytest.mark.parametrize("name", ["{shop}/{order.id}", lambda order, shop: f"{shop}/{order.id}"])
def test_a_name_is_derived_however_the_arguments_are_passed(
    client: Holdfast, service: Service, name: Any
) -> None:
    @client.locked(name)
    def pay(order: Any, shop: str = "eu") -> str:
        return shop

    @AsyncHoldfast(service.url, timeout=PATIENCE).locked(name)
    async def ship(order: Any, shop: str = "us") -> str:
        return shop

    order = SimpleNamespace(id="{7}")
    assert [pay(order), pay(shop="eu", order=order), asyncio.run(ship(order))] == ["eu", "eu", "us"]
    assert [one["name"] for one in service.requests["release"].queue] == ["eu/{7}", "eu/{7}", "us/{7}"]


def test_a_name_that_cannot_be_derived_is_an_error(client: Holdfast) -> None:
    def pay(order: object) -> Any: ...

    for template in ("{oder}", "{}", "{order"):
        with pytest.raises(BadRequestError, match="the name"):
            client.locked(template)(pay)
    with pytest.raises(BadRequestError, match="use an attribute"):
        client.locked("{order}")(pay)(object())
    without_name: Any = client.locked(pay)
    with pytest.raises(TypeError, match="needs the name"):
        without_name(7)


@dataclass
class Order:
    id: int
    database: object

    def key(self) -> int:
        return self.id


@pytest.mark.parametrize(
    ("name", "order"),
    [
        ("{order.key}", Order(7, None)),
        ("{order}", Order(7, object())),
        ("{order!r:.80}", [Order(7, object())]),
        ("{order}", (item for item in "ab")),
        ("{order}", {"a", "b"}),
        (lambda order: f"order/{order}", object()),
    ],
)
def test_a_name_that_differs_between_processes_is_an_error(client: Holdfast, name: Any, order: Any) -> None:
    with pytest.raises(BadRequestError, match="use an attribute"):
        client.locked(name)(lambda order: None)(order)


def test_a_name_may_have_any_stable_text(client: Holdfast, service: Service) -> None:
    client.locked("{order}/{text}")(lambda order, text: None)(Order(7, None), "<job at 0x10>")
    assert service.next("acquire")["name"] == "Order(id=7, database=None)/<job at 0x10>"


def test_a_locked_function_may_have_deferred_annotations(client: Holdfast, service: Service) -> None:
    class Cart:
        id = 7

        @client.locked("cart/{self.id}")
        def merge(self, other: Cart) -> None: ...

    Cart().merge(Cart())
    assert service.next("release")["name"] == "cart/7"
