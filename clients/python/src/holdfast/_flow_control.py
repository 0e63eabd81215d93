"""Flow control for one link. A backlog stays in the client, where renewals and releases can pass it.

The response to a ping shows how far the server has read. Counting the calls' own responses instead would
let the calls of one failed shard fill the window.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterator

from . import _limits as limits
from ._call import Call

_LIMITED = ("acquire", "get", "verify")


class FlowControl:
    def __init__(self) -> None:
        # By id, the oldest first.
        self.backlog: OrderedDict[int, Call] = OrderedDict()
        self._unread = 0

    def holds_back(self, call: Call) -> bool:
        if self._unread < limits.UNREAD_MAX or call.op not in _LIMITED:
            return False
        call.silent_for = None
        self.backlog[call.id] = call
        return True

    def count(self, call: Call) -> bool:
        """Counts a call that was sent. Returns whether a ping must follow it."""
        if call.op not in _LIMITED:
            return False
        self._unread += 1
        return self._unread % limits.REQUESTS_PER_PING == 0

    def acknowledge(self) -> Iterator[Call]:
        """A ping has its response. Yields the calls to send now."""
        if self._unread >= limits.REQUESTS_PER_PING:
            self._unread -= limits.REQUESTS_PER_PING
        while self.backlog and self._unread < limits.UNREAD_MAX:
            yield self.backlog.popitem(last=False)[1]
