"""The requests of a link that are not written yet.

Upkeep keeps or frees what the client already has. It goes first, and in frames of its own, because an
overloaded server makes frames with new work wait. Requests for one lock stay in order.
"""

from __future__ import annotations

from itertools import groupby
from operator import itemgetter

from . import _limits as limits
from ._values import Message

_UPKEEP = frozenset(("renew", "adopt", "release", "downgrade", "session.keepalive", "session.end"))


class Outbox:
    def __init__(self) -> None:
        self._upkeep: list[Message] = []
        self._work: list[Message] = []

    def add(self, request: Message) -> None:
        """The ids must rise, except for those of pings."""
        (self._upkeep if _is_upkeep(request) else self._work).append(request)

    def take(self) -> list[list[Message]]:
        """Returns the frames of the next write: all upkeep, and some of the new work."""
        frames = self._take_upkeep() if self._upkeep else []
        if self._work:
            frames += _frames_of(self._work[: limits.WRITE_REQUESTS])
            del self._work[: limits.WRITE_REQUESTS]
        return frames

    def _take_upkeep(self) -> list[list[Message]]:
        """Takes along the earlier work on the same locks."""
        upkeep, self._upkeep = self._upkeep, []
        if not self._work:
            return _frames_of(upkeep)
        last_ids = {_subject_of(one): one["id"] for one in upkeep}
        work, self._work = self._work, []
        ordered: list[Message] = []
        for one in work:
            (ordered if one["id"] < last_ids.get(_subject_of(one), 0) else self._work).append(one)
        busy = {_subject_of(one) for one in ordered}
        ordered += [one for one in upkeep if _subject_of(one) in busy]
        free = [one for one in upkeep if _subject_of(one) not in busy]
        runs = groupby(free + sorted(ordered, key=itemgetter("id")), _is_upkeep)
        return [frame for _, run in runs for frame in _frames_of(list(run))]


def _is_upkeep(request: Message) -> bool:
    return request["op"] in _UPKEEP


def _subject_of(request: Message) -> object:
    return request.get("name") or request.get("sessionId")


def _frames_of(requests: list[Message]) -> list[list[Message]]:
    return [
        requests[at : at + limits.FRAME_REQUESTS] for at in range(0, len(requests), limits.FRAME_REQUESTS)
    ]
