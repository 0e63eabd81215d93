"""Checks what callers pass. Requests share frames, so one that can't be encoded must never be sent.

The results have exactly the built-in types, so no method of a caller's subclass runs on the runtime's thread.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any, NamedTuple, TypedDict
from urllib.parse import urlsplit

from . import _limits as limits
from ._errors import BadRequestError, session_bound
from ._values import Message

Seconds = float | timedelta


class LockOptions(TypedDict, total=False):
    """The keyword arguments of all calls that acquire a lock."""

    ttl: Seconds
    """How long the service keeps the lock after the last renewal: 1 to 86,400. Default: the client's."""
    wait: Seconds
    """How long to wait for the lock. `math.inf` is allowed. Default 0."""
    shared: bool
    """Hold the lock together with other shared holders."""
    limit: int
    """Makes the lock a semaphore with that many permits: 1 to 10,000."""
    permits: int
    """How many permits of the semaphore to acquire. Default 1."""
    owner: str
    """A label for people, at most 256 bytes. Default: the client's."""
    metadata: Mapping[str, Any]
    """Visible to everybody who reads the lock: at most 1,024 bytes as JSON."""
    lock_delay: Seconds
    """How long nobody gets the lock after it was lost: 0 to 300."""
    max_hold: Seconds
    """How long the lock renews itself: 0 for never. It ends at most one TTL later. Default: no limit."""
    keep: Seconds
    """How long the lock stays held after its release, unless its block has raised: 1 to 86,400. Default 0."""


class Params(NamedTuple):
    """The checked options of an acquire."""

    fields: Message
    wait: float
    max_hold: float
    keep_ms: int


class Adoption(NamedTuple):
    """A checked handle."""

    name: str
    token: str
    ttl_ms: int | None


def params_of(defaults: Message, options: LockOptions) -> Params:
    fields = dict(defaults)
    if not LockOptions.__optional_keys__.issuperset(options):
        option = min(options.keys() - LockOptions.__optional_keys__)
        known = ", ".join(LockOptions.__annotations__)
        raise TypeError(f"unknown option {option!r}; the options are {known}")
    if "ttl" in options:
        if "sessionId" in fields:
            raise BadRequestError("a lock in a session has the session's ttl")
        fields["ttlMs"] = _ttl_ms_of("ttl", options["ttl"])
    if "lock_delay" in options:
        delay = seconds_of("lock_delay", options["lock_delay"], 0, limits.LOCK_DELAY_MAX)
        fields["lockDelayMs"] = round(delay * 1000)
    if "owner" in options:
        fields["owner"] = string_of("owner", options["owner"], limits.OWNER_BYTES_MAX)
    if "metadata" in options:
        fields["metadata"] = _metadata_of(options["metadata"])
    if "shared" in options or "limit" in options or "permits" in options:
        fields.update(_mode_of(options))
    wait = seconds_of("wait", options["wait"], 0, math.inf) if "wait" in options else 0.0
    max_hold = max_hold_of(options["max_hold"]) if "max_hold" in options else math.inf
    if max_hold < math.inf and "sessionId" in fields:
        raise BadRequestError("a lock in a session can't have a max_hold, because the session renews it")
    keep_ms = keep_ms_of(options["keep"], "sessionId" in fields) if "keep" in options else 0
    return Params(fields, wait, max_hold, keep_ms)


def max_hold_of(max_hold: object) -> float:
    return seconds_of("max_hold", max_hold, 0, math.inf)


def keep_ms_of(keep: object, is_in_session: bool) -> int:
    if keep is not False and keep in (0, timedelta(0)):
        return 0
    if is_in_session:
        raise session_bound("kept")
    return _ttl_ms_of("keep, unless it is 0,", keep)


def change_of(ttl: object, metadata: object) -> Message:
    """Returns the fields of a renewal. None leaves a value as it is."""
    change: Message = {} if ttl is None else {"ttlMs": _ttl_ms_of("ttl", ttl)}
    return change if metadata is None else change | {"metadata": _metadata_of(metadata)}


def _ttl_ms_of(option: str, ttl: object) -> int:
    return round(seconds_of(option, ttl, limits.TTL_MIN, limits.TTL_MAX) * 1000)


def _mode_of(options: LockOptions) -> Message:
    shared = boolean_of("shared", options.get("shared", False))
    if "limit" not in options:
        if "permits" in options:
            raise BadRequestError("permits needs the limit of the semaphore")
        return {"mode": "shared"} if shared else {}
    if shared:
        raise BadRequestError("a lock is either shared or a semaphore with a limit")
    limit = integer_of("limit", options["limit"], limits.SEMAPHORE_LIMIT_MAX)
    permits = integer_of("permits", options.get("permits", 1), limit)
    return {"mode": "semaphore", "limit": limit, "permits": permits}


def _metadata_of(metadata: object) -> Any:
    """Returns a copy, because another thread encodes it later."""
    if not isinstance(metadata, Mapping):
        raise _wrong("metadata", "a mapping", metadata)
    try:
        text = json.dumps(dict(metadata), allow_nan=False, ensure_ascii=False, separators=(",", ":"))
    except (TypeError, ValueError, RecursionError) as error:
        raise BadRequestError(f"metadata can't be written as JSON: {error}") from error
    return json.loads(string_of("metadata as JSON", text, limits.METADATA_BYTES_MAX))


def seconds_of(option: str, value: object, least: float, most: float) -> float:
    seconds = value.total_seconds() if isinstance(value, timedelta) else value
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)) or not least <= seconds <= most:
        raise _wrong(option, f"a number of seconds from {least} to {most}", value)
    return float(seconds)


def integer_of(option: str, value: object, most: int, least: int = 1) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or not least <= value <= most:
        raise _wrong(option, f"an integer from {least} to {most}", value)
    return int(value)


def boolean_of(option: str, value: object) -> bool:
    if not isinstance(value, bool):
        raise _wrong(option, "True or False", value)
    return value


def fencing_token_of(value: object) -> int:
    # A string may be a lock token, which no message may show.
    if isinstance(value, str):
        raise BadRequestError("fencing_token must be an integer, not a string")
    return integer_of("fencing_token", value, limits.FENCING_TOKEN_MAX)


def adoption_of(handle: object) -> Adoption:
    if not isinstance(handle, Mapping):
        raise BadRequestError(f"a handle must be the dict from detach(), not of type {type(handle).__name__}")
    name = name_of(handle.get("name"))
    token = string_of("the lockToken of a handle", handle.get("lockToken"), limits.TOKEN_BYTES_MAX)
    ttl_ms = handle.get("ttlMs")
    if ttl_ms is not None:
        ttl_ms = integer_of("the ttlMs of a handle", ttl_ms, limits.TTL_MAX * 1000, limits.TTL_MIN * 1000)
    return Adoption(name, token, ttl_ms)


def string_of(option: str, value: object, bytes_max: int) -> str:
    """The messages don't show the value, which may be a secret."""
    if not isinstance(value, str):
        raise BadRequestError(f"{option} must be a string, not of type {type(value).__name__}")
    try:
        size = len(value.encode())
    except UnicodeEncodeError:
        raise BadRequestError(f"{option} has a surrogate, which UTF-8 can't encode") from None
    if size > bytes_max:
        raise BadRequestError(f"{option} must have at most {bytes_max} bytes, but has {size}")
    return str.__str__(value)


def name_of(name: object) -> str:
    return string_of("the name of a lock", name, limits.NAME_BYTES_MAX)


def names_of(names: Iterable[str]) -> list[str]:
    if isinstance(names, str) or not isinstance(names, Iterable):
        raise _wrong("names", "a list of strings", names)
    checked = [name_of(name) for name in names]
    if len(set(checked)) < len(checked):
        raise BadRequestError("a lock was named twice")
    return checked


def cluster_id_of(given: object) -> str | None:
    if given is None:
        return None
    # The value may be a misplaced API key, so the message does not show it.
    if not (match := isinstance(given, str) and re.fullmatch("[0-9a-f]{16}", given)):
        raise BadRequestError("cluster_id must be a string of 16 lower-case hex digits")
    return "".join(match[0])


def urls_of(given: object) -> list[str]:
    """Returns the URLs of the WebSockets."""
    several = given if isinstance(given, Iterable) and not isinstance(given, str | bytes) else [given]
    urls = [_url_of(url) for item in several for url in _split_list(item)]
    if not urls:
        raise BadRequestError("url is empty")
    return urls


def _split_list(url: object) -> Iterable[object]:
    """A URL may contain commas. So only a comma before a scheme separates, and none beside a `?` or `#`."""
    if not isinstance(url, str) or re.search(r"[?#]", url):
        return [url]
    return re.split(r"(?i)\s*,\s*(?=(?:http|ws)s?://)", url)


def _url_of(url: object) -> str:
    # No message shows a URL that may have a password.
    if isinstance(url, str) and re.match(r"[^/]*(//)?[^/]*@", url):
        raise BadRequestError("url must not have credentials (user name, password): use api_key")
    try:
        parts = urlsplit(url if isinstance(url, str) else "")
        scheme = {"http": "ws", "https": "wss", "ws": "ws", "wss": "wss"}.get(parts.scheme)
        is_valid = scheme and parts.hostname and parts.port != 0 and "," not in parts.netloc
    except ValueError:
        is_valid = False
    if not is_valid or re.search(r"[\s?]", str(url).strip()):
        shown = re.sub(r"(?s)^.*@|(?<=\?).*", "...", str(url))
        raise BadRequestError(f"url must be like http://127.0.0.1:7420, or a list of such, not {shown!r}")
    return f"{scheme}://{parts.netloc}{parts.path.rstrip('/').removesuffix('/v1/ws')}/v1/ws"


def key_of(option: str, key: object) -> str:
    if not isinstance(key, str):
        raise BadRequestError(f"{option} must be a string, not of type {type(key).__name__}")
    # A key that was read from a file ends with a line break.
    key = str.strip(key)
    if not (key.isascii() and key.isprintable()):
        raise BadRequestError(f"{option} can't be sent in a header: it must be printable ASCII")
    return key


def _wrong(option: str, allowed: str, value: object) -> BadRequestError:
    shown = f"the string {value[:40]!r}" if isinstance(value, str) else repr(value)[:80]
    return BadRequestError(f"{option} must be {allowed}, not {shown}")
