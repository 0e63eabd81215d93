"""Early releases, with orders of responses that the conformance suite can't arrange."""

import pickle
from collections.abc import Callable

import pytest
from scripted import PATIENCE, Request, Service, in_background, until

from holdfast import Holdfast
from holdfast._call import Call
from holdfast._early import EarlyReleases
from holdfast._loop import now


@pytest.fixture(autouse=True)
def early_service(service: Service) -> None:
    service.early_release = True
    service.manual = {"release"}


def returned_early(service: Service, release: Callable[[], None]) -> Request:
    releasing = in_background(release)
    request = service.next("release")
    assert request["early"]
    request.push(event="released", id=request["id"])
    releasing.result(PATIENCE)
    return request


def test_a_rejection_that_the_retry_overtakes_is_not_delivered(client: Holdfast, service: Service) -> None:
    release = returned_early(service, client.acquire("a").release)
    service.next("acquire")
    service.manual.add("acquire")
    acquiring = in_background(lambda: client.try_acquire("a"))
    first = service.next("acquire")
    release.reject(504, "outcome_unknown")
    service.next("release").respond(204)
    first.reject(409, "lock_held")
    second = service.next("acquire")
    assert second["lockToken"] == first["lockToken"]
    second.reject(409, "lock_held")
    assert acquiring.result(PATIENCE) is None


def test_other_rejections_are_delivered(client: Holdfast, service: Service) -> None:
    lock = client.acquire("a")
    service.next("acquire")
    service.manual.add("acquire")
    earlier = in_background(lambda: client.try_acquire("a"))
    earlier_request = service.next("acquire")
    release = returned_early(service, lock.release)
    earlier_request.reject(409, "lock_held")
    assert earlier.result(PATIENCE) is None

    other_name = in_background(lambda: client.try_acquire("b"))
    service.next("acquire").reject(409, "lock_held")
    assert other_name.result(PATIENCE) is None

    later = in_background(lambda: client.try_acquire("a"))
    later_request = service.next("acquire")
    release.respond(204)
    later_request.reject(409, "lock_held")
    assert later.result(PATIENCE) is None


def test_only_a_release_that_fails_for_good_is_logged(
    client: Holdfast, service: Service, caplog: pytest.LogCaptureFixture
) -> None:
    returned_early(service, client.acquire("gone").release).reject(410, "not_held")
    returned_early(service, client.acquire("denied").release).reject(403, "forbidden")
    until(lambda: "'denied' may stay held" in caplog.text)
    assert "gone" not in caplog.text


def test_a_release_in_a_session_is_not_given_up(client: Holdfast, service: Service) -> None:
    session = client.session()
    release = returned_early(service, session.acquire("a").release)
    release.reject(500, "internal")
    retry = service.next("release")
    assert retry["lockToken"] == release["lockToken"]
    retry.respond(204)


@pytest.mark.parametrize("time_left", [0, 3_600])
def test_a_close_waits_only_for_the_rest_of_the_timeout(time_left: float) -> None:
    early, release = EarlyReleases(), Call({"op": "release", "name": "a"}, now() + time_left)
    early.mark(release, print)
    early.return_early(release)
    assert early.are_awaited() == (time_left > 0)


@pytest.mark.parametrize("is_known_to_server", [False, True])
def test_no_mark_for_an_old_server_or_with_the_option(service: Service, is_known_to_server: bool) -> None:
    service.early_release, service.manual = is_known_to_server, set()
    with pickle.loads(pickle.dumps(Holdfast(service.url, early_release=not is_known_to_server))) as client:
        client.acquire("a").release()
    assert "early" not in service.next("release")
