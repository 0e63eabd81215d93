"""The state of one request on the WebSocket."""

from __future__ import annotations

import math
from collections.abc import Callable

from ._errors import HoldfastError, error_of
from ._job import Pending
from ._values import Message

Outcome = Message | HoldfastError

# The service had no capacity for the request, which had no effect.
THROTTLED = ("rate_limited", "overloaded")
# The server can't reach the lock, which another server might.
CUT_OFF = ("shard_unavailable", "outcome_unknown", "moving", "unavailable")


def failure_of(outcome: Outcome) -> HoldfastError | None:
    if isinstance(outcome, HoldfastError):
        return outcome
    return error_of(outcome) if "code" in outcome else None


class Call(Pending[Outcome]):
    """One request, with its retries. `done` gets the final response, or why there is none."""

    id = 0
    # The id of the first copy, which orders the calls.
    first_id = 0
    # When the request was last sent, and how far the wall clock was ahead of `now()` then.
    sent_at = 0.0
    wall_offset = 0.0
    first_sent_at = math.inf
    # If it was sent more than once, an earlier copy may have taken effect.
    sends = 0
    # How long the last copy has had no response or event, counted in ticks. None once it has one.
    silent_for: float | None = None
    retries = 0
    resend_at = math.inf
    # The last response that caused a retry.
    rejection: HoldfastError | None = None
    # For a renewal: whether a caller has asked for it.
    is_explicit = False
    # For a renewal: called after `done` if that got the success of an older copy. The newest copy may still
    # find the claim gone, and makes the service send the claim's events to the new link.
    stays_open: Callable[[Call], bool] | None = None
    # Whether it records that work is done, or renews a running firing. A closing client still sends it.
    is_final = False
    # For a release: whether it asks for an interim response. It does so until it has had one.
    is_early = False
    # For an acquire: whether it is one of many of a group, which slows down by itself if it is throttled.
    is_pipelined = False
    # For an acquire: it gets the event `queued` or the final response, or None if it ends without either.
    on_settled: Callable[[Message | None], None] | None = None

    def __init__(self, request: Message, give_up_at: float, wait_until: float = 0.0) -> None:
        self.request = request
        self.op: str = request["op"]
        self.name: str = request.get("name", "")
        self.give_up_at = give_up_at
        self.wait_until = wait_until

    def settle(self, response: Message | None) -> None:
        listener, self.on_settled = self.on_settled, None
        if listener is not None:
            listener(response)

    def may_have_forced(self) -> bool:
        """Whether it is a forced release without a response. Another copy could evict the next holder."""
        return self.op == "force" and self.silent_for is not None

    def is_rejoining(self) -> bool:
        """Whether it is a wait that was sent again, and has not been confirmed as queued since."""
        is_unconfirmed = self.silent_for is not None or self.rejection is not None
        return self.wait_until > 0 and self.sends > 1 and is_unconfirmed

    def may_arrive_late(self, outcome: Outcome | None) -> bool:
        """Whether a copy may still take effect although the call has ended."""
        is_decided = isinstance(outcome, dict) and (outcome["status"] < 500 or self.yields_to(outcome))
        return self.sends > (1 if is_decided else 0)

    def yields_to(self, response: Message) -> bool:
        """Whether the response ends a call that would be retried if it were not pipelined."""
        return self.is_pipelined and response.get("code") in THROTTLED
