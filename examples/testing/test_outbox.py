"""Tests code that takes a lock, with a mock in place of the client."""

from collections.abc import Callable
from contextlib import nullcontext
from unittest.mock import Mock, create_autospec

import pytest
from holdfast import Holdfast, Lock, LockHeldError, LockLostError


def send_all(locks: Holdfast, mails: list[str], send: Callable[[str], None]) -> bool:
    try:
        with locks.lock("outbox") as lock:
            for mail in mails:
                lock.assert_held()
                send(mail)
    except LockHeldError:
        return False
    return True


def test_send_all() -> None:
    locks, lock, send = create_autospec(Holdfast, instance=True), Mock(Lock, lost=False), Mock()
    locks.lock.return_value = nullcontext(lock)
    assert send_all(locks, ["a"], send)

    lock.assert_held.side_effect = [None, LockLostError("expired")]
    with pytest.raises(LockLostError):
        send_all(locks, ["b", "c"], send)

    locks.lock.side_effect = LockHeldError("held")
    assert not send_all(locks, ["d"], send)
    assert [call.args[0] for call in send.call_args_list] == ["a", "b"]
