"""Which of several servers a client uses. The suite in test/conformance has the scenarios with real ones."""

from types import SimpleNamespace
from typing import cast

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import Holdfast, HoldfastError, UnavailableError, _dialer, _limits
from holdfast._choice import Candidate, choice_at, choose, least_loaded
from holdfast._link import Address, Link


def candidate(url: str, opened_at: float, cluster: str = "own", left_at: float | None = None) -> Candidate:
    link = SimpleNamespace(url=url, opened_at=opened_at, cluster=cluster)
    return Candidate(cast(Link, link), left_at)


def test_a_new_client_waits_for_a_majority() -> None:
    stray, first, second = candidate("a", 0, "other"), candidate("b", 0.05), candidate("c", 0.06)
    assert choice_at([stray], 3) == choice_at([stray, first], 3) == _limits.VOTE
    assert choice_at([stray, first, second], 3) == choice_at([stray], 0) == _limits.NEAR


def test_a_cluster_on_etcd_wins_against_embedded_ones(service: Service) -> None:
    with Service() as stray:
        stray.cluster, stray.storage = "b" * 16, "embedded"
        # The server on etcd responds only after the other has had a second try.
        service.on_handshake = lambda *_: until(lambda: stray.requests["ping"].qsize() > 2)
        with Holdfast([stray.url, f"{stray.url}/again", service.url], timeout=60) as client:
            client.acquire("a").release()
        assert not stray.tokens_of("acquire")


@pytest.mark.parametrize("other", ["down", "another cluster"])
def test_an_embedded_cluster_needs_all_addresses(service: Service, other: str) -> None:
    with Service() as second:
        service.storage = second.storage = "embedded"
        second.cluster = "b" * 16
        if other == "down":
            second.on_handshake = lambda socket, _: socket.respond(502, "")
        urls = [service.url, second.url]
        with Holdfast(urls, timeout=0.5) as client:

            def names_the_option() -> bool:
                with pytest.raises(UnavailableError) as caught:
                    client.acquire("a")
                return "set clusterId (cluster_id)" in str(caught.value)

            until(names_the_option)
        with Holdfast(urls, cluster_id=service.cluster, timeout=60) as client:
            client.acquire("a").release()
        second.cluster, second.on_handshake = service.cluster, lambda *_: None
        with Holdfast(urls, timeout=60) as client:
            client.acquire("a").release()


def test_an_older_copy_is_never_used_again(service: Service, caplog: pytest.LogCaptureFixture) -> None:
    with Service() as old:
        service.storage = old.storage = "embedded"
        service.restore = 1_799_000_000_000_000
        with Holdfast([old.url, service.url], timeout=60) as client:
            client.acquire("a").release()
            service.on_handshake = lambda socket, _: socket.respond(502, "")
            service.next("acquire").socket.close()
            acquiring = in_background(lambda: client.acquire("a"))
            until(lambda: old.requests["ping"].qsize() > 2)
            service.on_handshake = lambda *_: None
            acquiring.result(PATIENCE)
        assert not old.tokens_of("acquire")
        assert "leads to an older copy" in caplog.text


def test_a_server_that_names_no_cluster_is_too_old(client: Holdfast, service: Service) -> None:
    service.manual = {"ping"}
    acquiring = in_background(lambda: client.acquire("a"))
    service.next("ping").respond(200)
    with pytest.raises(HoldfastError, match="too old for this client") as caught:
        acquiring.result(PATIENCE)
    assert caught.value.code == "server_too_old"


def test_a_server_that_could_not_serve_is_the_last_choice() -> None:
    recent, earlier, far = candidate("a", 0, left_at=2), candidate("b", 0, left_at=1), candidate("c", 0.5)
    assert choice_at([recent, earlier], 0) == _limits.AVOID
    assert choose([recent, earlier, far], "").url == "c"
    assert choose([recent, earlier], "").url == "b"


def test_the_server_in_use_is_kept_only_if_it_is_near() -> None:
    candidates = [candidate("a", 0), candidate("b", 0.01), candidate("far", 0.05)]
    assert {choose(candidates, "b").url for _ in range(100)} == {"b"}
    assert {choose(candidates, "far").url for _ in range(100)} == {"a", "b"}


def test_a_move_goes_to_the_least_loaded_near_server_of_the_region() -> None:
    unfit = [candidate("far", 0.05), candidate("left", 0, left_at=1), candidate("abroad", 0)]
    candidates = [*unfit, candidate("best", 0.01), candidate("busier", 0)]
    for load, (link, _) in enumerate(candidates):
        link.load, link.region = load, "us" if link.url == "abroad" else "eu"
    assert least_loaded(candidates, "eu", 10) is candidates[3].link
    assert least_loaded(candidates, "eu", 3) is None


def test_a_host_name_is_followed_past_another_cluster(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Service() as other:
        service.cluster, other.cluster = "a" * 16, "b" * 16

        async def addresses_of(_url: str) -> list[Address]:
            return [("127.0.0.1", int(one.url.rpartition(":")[2])) for one in (other, service)]

        monkeypatch.setattr(_dialer, "addresses_of", addresses_of)
        with Holdfast(service.url, cluster_id=service.cluster, timeout=60) as client:
            client.acquire("a").release()
        assert not other.tokens_of("acquire")


def test_the_client_measures_again_after_it_has_left_a_server(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_limits, "AVOID_FOR", 0.5)
    handshakes: list[object] = []
    service.manual.add("renew")
    service.on_handshake = lambda socket, _request: handshakes.append(socket)
    with Holdfast([service.url, f"{service.url}/again"], timeout=60) as client:
        lock = client.acquire("a")
        service.next("acquire").socket.close()
        service.next("renew").reject(503, "moving")
        service.manual.clear()
        # Both URLs are tried at the start, after the break, after the rejection, and once more.
        until(lambda: len(handshakes) > 6)
        lock.release()
