"""A priority queue in which each key has one time, which can change."""

from __future__ import annotations

import heapq
import math
from collections.abc import Iterator

from . import _limits as limits


class Schedule:
    def __init__(self) -> None:
        self._times: dict[str, float] = {}
        # An item that differs from `_times` is obsolete.
        self._heap: list[tuple[float, str]] = []

    def __iter__(self) -> Iterator[str]:
        return iter(self._times)

    def set(self, key: str, at: float) -> None:
        if len(self._heap) > 2 * len(self._times) + limits.OBSOLETE_TIMES:
            self._heap = sorted((time, its_key) for its_key, time in self._times.items())
        heapq.heappush(self._heap, (at, key))
        self._times[key] = at

    def time_of(self, key: str) -> float:
        return self._times[key]

    def remove(self, key: str) -> None:
        self._times.pop(key, None)

    def first(self) -> tuple[float, str]:
        """Returns the earliest time and its key. The time is infinite if there is no key."""
        while self._heap:
            at, key = self._heap[0]
            if self._times.get(key) == at:
                return at, key
            heapq.heappop(self._heap)
        return math.inf, ""
