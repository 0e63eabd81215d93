"""When listing and forced release are retried."""

import json
from http.client import HTTPConnection
from typing import Any

import pytest
from scripted import Service
from websockets.http11 import Request, Response
from websockets.sync.server import ServerConnection

from holdfast import BadRequestError, Holdfast, HoldfastError


@pytest.fixture(autouse=True)
def only_get(monkeypatch: pytest.MonkeyPatch) -> None:
    """The scripted server drops a request with any other method, if it runs on websockets 15."""
    put = HTTPConnection.putrequest
    monkeypatch.setattr(
        HTTPConnection, "putrequest", lambda self, _, url, **more: put(self, "GET", url, **more)
    )


def problem(code: str) -> dict[str, Any]:
    return {"type": f"urn:holdfast:error:{code}", "code": code, "retryable": True}


def script(service: Service, *responses: tuple[int, object]) -> list[str]:
    """Returns the list that collects the paths of the requests."""
    paths: list[str] = []

    def respond(socket: ServerConnection, request: Request) -> Response | None:
        if request.path == "/v1/ws":
            return None
        status, body = responses[len(paths)]
        paths.append(request.path)
        return socket.respond(status, json.dumps(body))

    service.on_handshake = respond
    return paths


def test_a_list_outlasts_a_proxy_and_follows_an_empty_page(client: Holdfast, service: Service) -> None:
    lock = {"name": "a&b c", "held": True, "holders": [], "queueLength": 0, "revision": 1}
    paths = script(
        service, (200, "Sign in"), (200, {"locks": [], "nextCursor": "+"}), (200, {"locks": [lock]})
    )
    assert [state.name for state in client.list("a&b ")] == ["a&b c"]
    assert paths[-1] == "/v1/locks?prefix=a%26b%20&limit=100&cursor=%2B"


def test_a_forced_release_is_retried_if_it_had_no_effect(client: Holdfast, service: Service) -> None:
    paths = script(
        service, (502, ""), (200, {"name": "../a?"}), (503, problem("moving")), (200, {"released": 2})
    )
    assert client.force_release("../a?", reason="x&y") == 2
    assert paths == ["/v1/locks/..%2Fa%3F"] * 2 + ["/v1/locks/..%2Fa%3F?force=true&reason=x%26y"] * 2
    with pytest.raises(BadRequestError):
        client.force_release("..", reason="x")


@pytest.mark.parametrize("status", [200, 302, 400, 404, 405])
@pytest.mark.parametrize(("name", "failures"), [("job", 1), ("a/b", 1), ("a/b", 2)])
def test_a_passing_response_of_a_proxy_is_not_blamed_on_the_path(
    client: Holdfast, service: Service, status: int, name: str, failures: int
) -> None:
    script(service, *[(status, "no backend")] * failures, *[(200, {"name": name, "released": 1})] * 3)
    assert client.force_release(name, reason="test") == 1


def test_a_proxy_that_rejects_only_this_name_is_blamed(client: Holdfast, service: Service) -> None:
    script(service, (404, ""), (403, problem("forbidden")), (404, ""))
    with pytest.raises(BadRequestError, match="changes the path"):
        client.force_release("a/b", reason="test")


@pytest.mark.parametrize("response", [(504, problem("outcome_unknown")), (503, "from a proxy"), (307, "")])
def test_a_forced_release_is_not_retried_otherwise(
    client: Holdfast, service: Service, response: tuple[int, object]
) -> None:
    paths = script(service, (200, {"name": "a"}), response, (200, {"released": 1}))
    with pytest.raises(HoldfastError) as caught:
        client.force_release("a", reason="test")
    assert (caught.value.code, caught.value.retryable, len(paths)) == ("outcome_unknown", False, 2)
