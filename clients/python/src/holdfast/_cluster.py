"""Keeps a client with one cluster. Another cluster would grant the same locks again.

    unknown -> known -> another     by the first link; after searches found only that one for START_OVER
    pinned                          known from the start, and for ever

A server that has lost its settings forms a cluster of its own, with embedded shards. So the client takes
such a cluster only if all its URLs lead there, and never in place of one on etcd.

A restored backup keeps the id, but has a higher restore number than the servers that it replaces.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection

from . import _limits as limits
from ._errors import UnavailableError
from ._link import Link
from ._loop import now


class Cluster:
    def __init__(
        self,
        urls: Collection[str],
        pinned_id: str | None,
        warn: Callable[[str], None],
        restored: Callable[[], None],
    ) -> None:
        self.id = pinned_id
        # The highest that any server of the cluster has reported.
        self.restore = 0
        self._restored = restored
        # Why the client has not taken the embedded cluster that it has found.
        self.doubt: UnavailableError | None = None
        self._urls = set(urls)
        self._is_pinned = pinned_id is not None
        self._warn = warn
        # The last warning about each URL.
        self._warnings: dict[str, str] = {}
        self._is_embedded = False
        # By URL: the links to other clusters that the current round of a search has found.
        self._others: dict[str, Link] = {}
        # For how long searches have found only other clusters, counted up to `_missed_at`.
        self._missing_for = 0.0
        # None while that time does not run.
        self._missed_at: float | None = None

    def accepts_any(self, links: Collection[Link]) -> bool:
        """Whether the client may use one of these links, which have passed `mismatch`. Sets `doubt`."""
        if self.id is not None or self._elect(links) is not None:
            return True
        found = {link.url: f"cluster {link.cluster}" for link in links}
        own = next(iter(links)).cluster
        others = ", ".join(
            f"{url}: {found.get(url, 'no response')}"
            for url in sorted(self._urls)
            if found.get(url) != f"cluster {own}"
        )
        self.doubt = UnavailableError(
            f"Not all addresses lead to the embedded cluster {own} ({others}), so it may be a stray server. "
            "Correct the addresses, or set clusterId (cluster_id)"
        )
        return False

    def decide(self, links: Collection[Link]) -> None:
        """Takes the cluster of links that `accepts_any` has accepted, unless the client has one."""
        if self.id is None and (elected := self._elect(links)):
            self.id = elected.cluster
        for link in links:
            self._learn(link)
        self.doubt = None
        self.found()

    def mismatch(self, link: Link) -> UnavailableError | None:
        """Returns an error, and warns, if the link leads to another cluster or an older copy."""
        if self.id is None:
            return None
        if link.cluster == self.id:
            self._learn(link)
            problem = f"leads to an older copy of cluster {self.id}, which a restore has replaced"
            return self._skip(link.url, problem) if self.is_replaced(link) else None
        if not self._is_pinned and (self._is_embedded or not link.is_embedded):
            self._others[link.url] = link
        return self._skip(link.url, f"leads to cluster {link.cluster}, not to cluster {self.id}")

    def found(self) -> None:
        """A server has responded that belongs to the cluster, or may belong to it."""
        self._missing_for = 0.0
        self._missed_at = None
        self._others.clear()

    def pause(self) -> None:
        """The client stops searching. The time until its next miss won't count."""
        if self._missed_at is not None:
            # Rounds are never further apart, unless this process was paused.
            self._missing_for += min(now() - self._missed_at, limits.BACKOFF_MAX + limits.SILENCE)
        self._missed_at = None
        self._others.clear()

    def missed(self) -> bool:
        """A round of a search has not found this cluster. Returns whether to start over."""
        successor = self._elect(self._others.values())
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
        self.id, self._is_embedded, self.restore = successor.cluster, successor.is_embedded, 0
        self.found()
        return True

    def is_replaced(self, link: Link) -> bool:
        return link.restore < self.restore

    def _learn(self, link: Link) -> None:
        if link.cluster != self.id or self.is_replaced(link):
            return
        self._is_embedded = link.is_embedded
        if link.restore > self.restore:
            self.restore = link.restore
            self._restored()

    def _elect(self, links: Collection[Link]) -> Link | None:
        """Returns a link to the commonest cluster on etcd, or to the one cluster of all URLs."""
        if on_etcd := [link for link in links if not link.is_embedded]:
            votes = Counter(link.cluster for link in on_etcd)
            # A tie goes to the earliest URL, so that clients with the same list agree.
            return max(on_etcd, key=lambda link: votes[link.cluster])
        is_unanimous = {link.url for link in links} == self._urls and len(
            {link.cluster for link in links}
        ) == 1
        return next(iter(links)) if is_unanimous else None

    def _skip(self, url: str, problem: str) -> UnavailableError:
        if self._warnings.get(url) != problem:
            self._warnings[url] = problem
            self._warn(f"{url} {problem}. The client skips this address.")
        return UnavailableError(f"{url} {problem}")
