"""What ends one lock of a session, and what ends all of them."""

from scripted import PATIENCE, Service

from holdfast import Holdfast


def test_a_close_releases_locks_with_a_delay_before_their_session(client: Holdfast, service: Service) -> None:
    session = client.session()
    session.acquire("plain")
    session.acquire("delayed", lock_delay=60)
    client.close()
    end, [release] = service.next("session.end"), service.requests["release"].queue
    assert release["name"] == "delayed" and release["id"] < end["id"]


def test_a_forced_release_ends_only_its_own_lock(client: Holdfast, service: Service) -> None:
    session = client.session()
    forced, other = session.acquire("forced"), session.acquire("other")
    service.next("acquire").force()
    assert forced.lost.wait(PATIENCE)
    session.acquire("later")
    other.assert_held()
