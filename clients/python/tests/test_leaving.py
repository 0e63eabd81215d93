"""When a client leaves a slow server. Each call has 4 s, so a renewal is overdue after 0.8 s."""

import pytest

from holdfast._call import Call
from holdfast._leaving import Delays

NOW = 100.0


def sent(ago: float, op: str = "renew", span: float = 4, is_rejected: bool = False) -> Call:
    call = Call({"op": op}, NOW - ago + span)
    call.id, call.sends, call.silent_for = 1, 1, None if is_rejected else ago
    call.sent_at = call.first_sent_at = NOW - ago
    return call


def leaves(delays: Delays, calls: list[Call]) -> bool:
    return bool(delays.overdue_renewal(calls, 0, NOW) or delays.reason_to_leave(calls, NOW))


@pytest.mark.parametrize(
    ("success_took", "calls", "is_left"),
    [
        pytest.param(0.1, [sent(1.4)], True, id="overdue"),
        pytest.param(1.4, [sent(1.4)], False, id="as slow as before"),
        pytest.param(0.6, [sent(1.4)], True, id="much slower than before"),
        pytest.param(1.4, [sent(1.4, is_rejected=True)], True, id="rejected"),
        pytest.param(0.1, [sent(1.4, "get")], True, id="a delayed read"),
        pytest.param(1.4, [sent(1.4, "get")], False, id="a read as slow as the renewals"),
        pytest.param(0.1, [sent(1.4), sent(2.1)], False, id="a more urgent renewal must finish"),
        pytest.param(0.1, [sent(1.4), sent(21, span=40)], True, id="a less urgent renewal must finish"),
    ],
)
def test_a_slow_server(success_took: float, calls: list[Call], is_left: bool) -> None:
    delays = Delays({1})
    delays.renewed(sent(success_took), NOW)
    assert leaves(delays, calls) == is_left


def test_a_slow_success_is_forgotten() -> None:
    delays = Delays({1})
    delays.renewed(sent(6.4), NOW - 5)
    assert leaves(delays, [sent(1.4)])


def test_a_renewal_that_must_finish_counts_while_it_is_open() -> None:
    open_ids = {1}
    delays = Delays(open_ids)
    assert not leaves(delays, [sent(2.1)])
    assert not leaves(delays, [sent(1.4)])
    open_ids.clear()
    assert leaves(delays, [sent(1.4)])
