"""Keeps a client with one cluster. Another cluster would grant the same locks again.

    unknown -> known -> unknown     by the first link; after no address has led to it for START_OVER
    pinned                          known from the start, and for ever

An older server names no cluster. It is accepted, so that rolling upgrades work.
"""

from __future__ import annotations

import math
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
        # Since when the client has found only other clusters.
        self._missing_since = math.inf

    def mismatch(self, link: Link) -> UnavailableError | None:
        """Returns an error, and warns, if the link's cluster is not the client's."""
        if link.cluster is None and self._is_pinned:
            self._warn_once(link.url, "does not report its cluster, so its id can't be checked.")
        if link.cluster is None or self.id in (None, link.cluster):
            return None
        problem = f"leads to cluster {link.cluster}, not to cluster {self.id}"
        self._warn_once(link.url, f"{problem}. The client skips this address.")
        return UnavailableError(f"{link.url} {problem}")

    def found(self) -> None:
        """A server has responded that belongs to the cluster, or may belong to it."""
        self._missing_since = math.inf

    def missed(self) -> bool:
        """A search has found another cluster, and not this one. Returns whether to start over."""
        self._missing_since = min(self._missing_since, now())
        if self._is_pinned or now() - self._missing_since < limits.START_OVER:
            return False
        self._warn(
            f"No address has led to cluster {self.id} for {limits.START_OVER:g} s. "
            "The client gives up its locks and starts over."
        )
        self.id = None
        self.found()
        return True

    def _warn_once(self, url: str, problem: str) -> None:
        if self._warnings.get(url) != problem:
            self._warnings[url] = problem
            self._warn(f"{url} {problem}")
