"""What ends one lock of a session, and what ends all of them."""

import pytest
from scripted import PATIENCE, Service, in_background, until

from holdfast import BadRequestError, Holdfast, Lock, LockLostError, _limits


def test_a_close_releases_locks_with_a_delay_before_their_session(client: Holdfast, service: Service) -> None:
    session = client.session()
    session.acquire("plain")
    session.acquire("delayed", lock_delay=60)
    client.close(release_locks=True)
    end, [release] = service.next("session.end"), service.requests["release"].queue
    assert release["name"] == "delayed" and release["id"] < end["id"]


def test_a_forced_release_ends_only_its_own_lock(client: Holdfast, service: Service) -> None:
    session = client.session()
    forced, other = session.acquire("forced"), session.acquire("other")
    service.next("acquire").force()
    assert forced.lost.wait(PATIENCE)
    session.acquire("later")
    other.assert_held()


def test_a_block_and_its_session_outlast_a_close(client: Holdfast, service: Service) -> None:
    session = client.session(ttl=3)
    session.acquire("unused")
    with pytest.raises(LockLostError, match="closed"), session.lock("used"):
        client.close(grace=0, release_locks=True)
        assert service.next("release")["name"] == "unused"
        service.next("acquire").socket.close()
        for _ in range(service.requests["session.keepalive"].qsize() + 2):
            service.next("session.keepalive")
        assert service.requests["session.end"].empty()
        assert "used" not in [one["name"] for one in service.requests["release"].queue]
    assert service.requests["release"].queue[-1]["name"] == "used"
    service.next("session.end")
    until(lambda: not service.sockets)


def test_a_session_expires_after_a_close_once_its_block_has_ended(client: Holdfast, service: Service) -> None:
    session = client.session(ttl=3)
    session.acquire("forgotten")
    with pytest.raises(LockLostError, match="closed"), session.lock("used"):
        client.close(grace=0)
    until(lambda: not service.sockets)
    assert [one["name"] for one in service.requests["release"].queue] == ["used"]
    assert service.requests["session.end"].empty()


def test_the_options_of_a_close_must_agree(client: Holdfast) -> None:
    with pytest.raises(BadRequestError, match="contradicts"):
        client.close(release_locks=True, release=False)
    client.acquire("a")


def test_the_block_of_a_session_keeps_all_its_locks_after_a_close(client: Holdfast, service: Service) -> None:
    with pytest.raises(LockLostError, match="closed"), client.session(ttl=3) as session:
        session.acquire("delayed", lock_delay=60)
        client.close(grace=0)
        service.next("session.keepalive")
        assert service.requests["release"].empty() and service.requests["session.end"].empty()
    assert not service.requests["session.end"].empty()


def test_only_the_locks_that_a_keep_alive_lists_are_verified(client: Holdfast, service: Service) -> None:
    session = client.session(ttl=600)
    service.manual = {"acquire", "verify", "session.keepalive"}
    locks: list[Lock] = []
    for token in (1_799_000_000_000_001, 1_799_000_000_000_002):
        acquiring = in_background(lambda: session.acquire(f"lock-{len(locks)}"))
        service.next("acquire").grant(fencingToken=token, expiresInMs=600_000)
        locks.append(acquiring.result(PATIENCE))
    service.next("session.open").socket.close()
    service.next("session.keepalive").grant(200, expiresInMs=6_000, forced=[locks[1].fencing_token])
    service.next("verify").reject(500, "internal")
    service.next("session.keepalive").grant(200, forced=[])
    verify = service.next("verify")
    assert verify["lockToken"] == locks[1].lock_token
    verify.respond(200, current=False)
    assert locks[1].lost.wait(PATIENCE) and not locks[0].lost


def test_a_list_that_overflows_has_all_locks_verified(client: Holdfast, service: Service) -> None:
    service.manual = {"verify", "session.keepalive"}
    group = client.session().acquire_all([str(i) for i in range(2 * _limits.VERIFIES_OPEN_MAX)])
    service.next("session.open").socket.close()
    service.next("session.keepalive").grant(200, forced=[0])
    for _ in group:
        assert service.requests["verify"].qsize() <= _limits.VERIFIES_OPEN_MAX
        service.next("verify").respond(200, current=False)
    assert all(lock.lost.wait(PATIENCE) for lock in group)
