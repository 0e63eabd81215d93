"""Invalid arguments, and what the client shows of secrets."""

import logging
import math
import pickle
from datetime import timedelta
from typing import Any

import pytest
from scripted import Service

from holdfast import BadRequestError, Holdfast, LockHeldError
from holdfast._errors import held_error
from holdfast._options import urls_of


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"ttl": "10"}, "ttl must be a number of seconds from 1 to 86400, not the string '10'"),
        ({"ttl": 0.5}, "ttl must be"),
        ({"ttl": True}, "ttl must be"),
        ({"wait": -1}, "wait must be"),
        ({"wait": math.nan}, "wait must be"),
        ({"limit": 0}, "limit must be an integer from 1 to 10000"),
        ({"limit": 2, "permits": 3}, "permits must be an integer from 1 to 2"),
        ({"permits": 2}, "permits needs the limit"),
        ({"limit": 2, "shared": True}, "either shared or a semaphore"),
        ({"owner": "é" * 129}, "at most 256 bytes, but has 258"),
        ({"owner": "\ud83d"}, "surrogate"),
        ({"metadata": {"a": math.nan}}, "can't be written as JSON"),
        ({"metadata": [1]}, "must be a mapping"),
    ],
)
def test_an_invalid_option_is_named(client: Holdfast, options: Any, message: str) -> None:
    with pytest.raises(BadRequestError, match=message):
        client.acquire("a", **options)


def test_an_unknown_option_is_an_error(client: Holdfast) -> None:
    options: Any = {"ttl_ms": 10_000}
    with pytest.raises(TypeError, match="unknown option 'ttl_ms'"):
        client.acquire("a", **options)


@pytest.mark.parametrize("names", ["ab", ["a", "a"], []])
def test_acquire_all_needs_different_names(client: Holdfast, names: Any) -> None:
    with pytest.raises(BadRequestError):
        client.acquire_all(names)


def test_options_are_sent_in_milliseconds(client: Holdfast, service: Service) -> None:
    client.acquire("a", ttl=timedelta(minutes=1), lock_delay=1.5, limit=3, permits=1, metadata={"n": 1})
    request = service.next("acquire")
    del request["id"], request["lockToken"], request["owner"]
    assert request == {
        "op": "acquire",
        "name": "a",
        "ttlMs": 60_000,
        "lockDelayMs": 1_500,
        "mode": "semaphore",
        "limit": 3,
        "permits": 1,
        "metadata": {"n": 1},
    }
    client.acquire("a", limit=3, permits=2)
    assert service.next("acquire")["permits"] == 2


def test_all_forms_of_a_url_name_the_websocket() -> None:
    assert urls_of(["http://a:1/", "wss://b/locks/v1/ws", "https://[::1]:2"]) == [
        "ws://a:1/v1/ws",
        "wss://b/locks/v1/ws",
        "wss://[::1]:2/v1/ws",
    ]


def test_a_comma_separates_urls_only_before_a_scheme() -> None:
    assert urls_of("http://a:1,http://b:2") == ["ws://a:1/v1/ws", "ws://b:2/v1/ws"]
    assert urls_of(["http://a/x/ , WSS://b/x"]) == ["ws://a/x/v1/ws", "wss://b/x/v1/ws"]
    assert urls_of("http://a/x,y") == ["ws://a/x,y/v1/ws"]
    assert urls_of("http://a/#x,http://b") == ["ws://a/v1/ws"]


@pytest.mark.parametrize(
    "url",
    [
        "http://a/,http://me:secret@b",
        "http://me:secret@a",
        "me:secret@a",
        "http://me:secret/@a",
        "http://a?key=secret",
        "a:1",
        "http://a,b",
        [],
    ],
)
def test_an_invalid_url_is_rejected_without_its_secrets(url: Any) -> None:
    with pytest.raises(BadRequestError) as caught:
        Holdfast(url)
    assert "secret" not in str(caught.value)


def test_logs_show_no_secret(service: Service, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)
    with Holdfast(service.url, api_key="secret-key\n") as client, client.lock_all(["a"]) as group:
        shown = f"{client} {group} {group[0]} {vars(group[0])}"
    shown += "".join(record.getMessage() for record in caplog.records if record.name != "websockets.server")
    assert "secret-key" not in shown
    assert group[0].lock_token not in shown
    with pytest.raises(BadRequestError, match="printable ASCII"):
        Holdfast(service.url, api_key="a\r\nb")


def test_errors_survive_pickling() -> None:
    holder = {"owner": "me", "fencingToken": 3, "mode": "exclusive", "expiresInMs": 500}
    error = held_error({"holder": holder, "retryAfterMs": 250}, "a", has_waited=False)
    copy = pickle.loads(pickle.dumps(error))
    assert isinstance(copy, LockHeldError)
    assert (str(copy), copy.holder, copy.retry_after) == ("The lock 'a' is held by 'me'", error.holder, 0.25)
