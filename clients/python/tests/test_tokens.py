"""Instances that start from one memory snapshot must not send the same tokens."""

import os

import pytest

from holdfast import Holdfast


def test_no_random_bytes_are_kept_for_a_later_acquire(
    client: Holdfast, monkeypatch: pytest.MonkeyPatch
) -> None:
    client.acquire("before the snapshot")
    monkeypatch.setattr(os, "urandom", lambda count: b"\xab" * count)
    assert client.acquire("after it").lock_token == "ab" * 16


def test_the_tokens_of_one_turn_differ(client: Holdfast) -> None:
    with client.lock_all([str(i) for i in range(200)]) as locks:
        assert len({lock.lock_token for lock in locks}) == 200
