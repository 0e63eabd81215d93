"""Keeps a client with one cluster. Another cluster would grant the same locks again.

    unknown -> known -> another     by the first link; after searches found only that one for START_OVER
    pinned                          known from the start, and for ever

An older server names no cluster. It is accepted, so that rolling upgrades work.
"""

from __future__ import annotations

from collections.abc import Callable

from . import _limits as limits
from ._errors import UnavailableError
from ._link import Link
from ._loop import now


class Cluster:
    def __init__(self, pinned_id: str | None, warn: Callable[[str], None]) -> None:
        self.id = pinned_id
        self._is_pinned = pinned_id is not None
        self._warn = warn
        # The last warning about each URL.
        self._warnings: dict[str, str] = {}
        self._rank = 0
        # A link to the cluster to start over with, if the current round of a search has found one.
        self._successor: Link | None = None
        # For how long searches have found only other clusters, counted up to `_missed_at`.
        self._missing_for = 0.0
        # None while that time does not run.
        self._missed_at: float | None = None

    def mismatch(self, link: Link) -> UnavailableError | None:
        """Returns an error, and warns, if the link's cluster is not the client's."""
        if link.cluster == self.id:
            self._rank = link.rank or self._rank
        if link.cluster is None and self._is_pinned:
            self._warn_once(link.url, "does not report its cluster, so its id can't be checked.")
        if link.cluster is None or self.id in (None, link.cluster):
            return None
        if not self._is_pinned and link.rank >= self._rank:
            self._successor = link
        problem = f"leads to cluster {link.cluster}, not to cluster {self.id}"
        self._warn_once(link.url, f"{problem}. The client skips this address.")
        return UnavailableError(f"{link.url} {problem}")

    def found(self) -> None:
        """A server has responded that belongs to the cluster, or may belong to it."""
        self._missing_for = 0.0
        self._missed_at = self._successor = None

    def pause(self) -> None:
        """The client stops searching. The time until its next miss won't count."""
        if self._missed_at is not None:
            # Rounds are never further apart, unless this process was paused.
            self._missing_for += min(now() - self._missed_at, limits.BACKOFF_MAX + limits.SILENCE)
        self._missed_at = self._successor = None

    def missed(self) -> bool:
        """A round of a search has not found this cluster. Returns whether to start over."""
        successor = self._successor
        self.pause()
        if successor is None:
            return False
        self._missed_at = now()
        if self._missing_for < limits.START_OVER:
            return False
        self._warn(
            f"No address has led to cluster {self.id} for {limits.START_OVER:g} s. "
            "The client gives up its locks and starts over."
        )
        self.id, self._rank = successor.cluster, successor.rank
        self.found()
        return True

    def _warn_once(self, url: str, problem: str) -> None:
        if self._warnings.get(url) != problem:
            self._warnings[url] = problem
            self._warn(f"{url} {problem}")
