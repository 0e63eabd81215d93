"""Chooses among the links that a search has opened. All lists are in the order of the client's URLs."""

from __future__ import annotations

import math
from collections import Counter
from typing import NamedTuple

from . import _limits as limits
from ._link import Link
from ._runtime import jitter


class Candidate(NamedTuple):
    link: Link
    # When the client left this server because it could not serve. None unless that was recently.
    left_at: float | None


def choice_at(candidates: list[Candidate], voters: int) -> float:
    """Returns until when to wait for the servers that have not responded yet.

    voters: the number of URLs if the client does not know its cluster yet, otherwise 0.
    """
    first = min(link.opened_at for link, _ in candidates)
    near_at = min(_earliest_welcome(candidates) + limits.NEAR, first + limits.AVOID)
    is_undecided = 2 * max(Counter(link.cluster for link, _ in candidates).values()) <= voters
    return max(near_at, first + limits.VOTE) if voters and is_undecided else near_at


def choose(candidates: list[Candidate], preferred_url: str) -> Link:
    """Draws one of the equally near servers, so that clients spread out."""
    near = _near(candidates)
    if not near:
        return min(candidates, key=lambda candidate: candidate.left_at or 0).link
    return jitter.choice([link for link in near if link.url == preferred_url] or near)


def least_loaded(candidates: list[Candidate], region: str | None, below: float) -> Link | None:
    better = [link for link in _near(candidates) if link.region == region and link.load < below]
    return min(better, key=lambda link: link.load, default=None)


def _near(candidates: list[Candidate]) -> list[Link]:
    limit = _earliest_welcome(candidates) + limits.NEAR
    return [link for link, left_at in candidates if left_at is None and link.opened_at <= limit]


def _earliest_welcome(candidates: list[Candidate]) -> float:
    return min((link.opened_at for link, left_at in candidates if left_at is None), default=math.inf)
