"""Held locks are not visited between their renewals, and their losses are signalled all the same."""

import gc
import math
import random
import threading
import time

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import Holdfast, Lock, _limits
from holdfast._claim import Claim
from holdfast._schedule import Schedule


def signal_of(lock: Lock) -> threading.Event:
    """Unlike `lost`, it reads no clock, so only the client's thread can set it."""
    event = threading.Event()
    lock._claims[0].listeners.add(event.set)
    return event


def test_neither_ticks_nor_keep_alives_visit_held_locks(
    client: Holdfast, service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    session = client.session(ttl=3)
    locks = [client.acquire("alone", ttl=600), session.acquire("bound")]
    until(lambda: not client._core()._keeper.fresh)
    visited: set[str] = set()

    def record(claim: Claim, attribute: str) -> object:
        visited.add(object.__getattribute__(claim, "token"))
        return object.__getattribute__(claim, attribute)

    with monkeypatch.context() as patch:
        patch.setattr(Claim, "__getattribute__", record, raising=False)
        service.next("session.keepalive")
        session.acquire("after the response")
    assert session.session_id in visited
    assert visited.isdisjoint(lock.lock_token for lock in locks)


def test_a_sleep_that_only_the_wall_clock_shows_is_signalled(client: Holdfast) -> None:
    locks = [client.acquire("a", ttl=600), client.session(ttl=600).acquire("b")]
    signals, longer = [signal_of(lock) for lock in locks], client.acquire("c", ttl=6000)
    real_time = time.time
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "time", lambda: real_time() + 599.7)
        assert all(signal.wait(PATIENCE) for signal in signals)
        longer.assert_held()


def test_a_lock_that_ends_before_its_session_is_signalled(client: Holdfast, service: Service) -> None:
    session = client.session(ttl=600)
    service.manual = {"acquire", "session.keepalive"}
    acquiring = in_background(lambda: signal_of(session.acquire("a")))
    service.next("acquire").grant(expiresInMs=1_300)
    assert acquiring.result(PATIENCE).wait(PATIENCE)
    session.assert_held()


@pytest.mark.parametrize("seed", range(3))
def test_a_schedule_agrees_with_a_dict_and_stays_small(seed: int) -> None:
    choices, schedule = random.Random(seed), Schedule()
    model = {"": math.inf}
    for _ in range(5_000):
        key = str(choices.randrange(20))
        if choices.random() < 0.6:
            model[key] = choices.randrange(50)
            schedule.set(key, model[key])
        else:
            model.pop(key, None)
            schedule.remove(key)
        assert schedule.first() == min((at, key) for key, at in model.items())
        assert len(schedule._heap) <= 41 + _limits.OBSOLETE_TIMES


def test_a_dropped_client_closes_its_socket_after_its_last_lock(service: Service) -> None:
    lock = Holdfast(service.url, timeout=PATIENCE).acquire("a")
    gc.collect()
    lock.release()
    until(lambda: not service.sockets)
