"""What ends one lock of a session, and what ends all of them."""

import pytest
from scripted import PATIENCE, Service, until

from holdfast import Holdfast, LockLostError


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


def test_a_lock_in_use_and_its_session_outlast_a_close(client: Holdfast, service: Service) -> None:
    session = client.session(ttl=3)
    session.acquire("unused")
    with pytest.raises(LockLostError, match="closed"), session.lock("used"):
        client.close(grace=0)
        assert service.next("release")["name"] == "unused"
        service.next("acquire").socket.close()
        for _ in range(service.requests["session.keepalive"].qsize() + 2):
            service.next("session.keepalive")
        assert service.requests["session.end"].empty()
        assert "used" not in [one["name"] for one in service.requests["release"].queue]
    assert service.requests["release"].queue[-1]["name"] == "used"
    service.next("session.end")
    until(lambda: not service.sockets)


def test_a_session_in_use_keeps_all_its_locks_after_a_close(client: Holdfast, service: Service) -> None:
    with pytest.raises(LockLostError, match="closed"), client.session(ttl=3) as session:
        session.acquire("delayed", lock_delay=60)
        client.close(grace=0)
        service.next("session.keepalive")
        assert service.requests["release"].empty() and service.requests["session.end"].empty()
    assert not service.requests["session.end"].empty()
