"""Reads the variables that configure the commands, for `from_env`. An empty one counts as unset."""

import base64
import os
import re
import ssl
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from typing import Any

from ._errors import BadRequestError
from ._options import cluster_id_of, key_of, urls_of

# By option: its variable, and what checks the value.
_OPTIONS: dict[str, tuple[str, Callable[[str], object]]] = {
    "url": ("HOLDFAST_URL", urls_of),
    "api_key": ("HOLDFAST_API_KEY", partial(key_of, "api_key")),
    "cluster_id": ("HOLDFAST_CLUSTER_ID", cluster_id_of),
}
_CA = "HOLDFAST_CA"
VARIABLES = (*(name for name, _ in _OPTIONS.values()), _CA)

_INLINE_PREFIX = "base64:"
_PEM_BLOCKS = "-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----"
_ALLOWED = f"allowed: a PEM file, its text, or {_INLINE_PREFIX} and a certificate in base64"


def with_environment(given: dict[str, Any]) -> dict[str, Any]:
    """Adds the options that are missing or None."""
    options = dict(given)
    for option, (name, check) in _OPTIONS.items():
        if options.get(option) is None and (value := os.environ.get(name, "").strip()):
            try:
                check(value)
            except BadRequestError as error:
                raise BadRequestError(f"{name} is invalid: {error}") from None
            options[option] = value
    if options.get("url") is None:
        raise BadRequestError("HOLDFAST_URL is not set; example: http://127.0.0.1:7420")
    return options


def environment_authorities() -> list[str]:
    """Returns each certificate of HOLDFAST_CA in base64."""
    value = os.environ.get(_CA, "").strip()
    if not value:
        return []
    if value.startswith(_INLINE_PREFIX):
        return [value.removeprefix(_INLINE_PREFIX)]
    try:
        text = value if "-----BEGIN" in value else Path(value).read_text("latin-1")
    except OSError as error:
        raise BadRequestError(f"the file of {_CA} can't be read: {error}") from error
    if blocks := re.findall(_PEM_BLOCKS, text):
        return blocks
    raise BadRequestError(f"{_CA} has no certificate in ASCII; {_ALLOWED}")


def also_trusting(authorities: Iterable[str]) -> ssl.SSLContext:
    # The default context would demand extensions that the certificates of many private authorities lack.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_default_certs()
    try:
        for block in authorities:
            context.load_verify_locations(cadata=base64.b64decode(block))
    except (ValueError, ssl.SSLError) as error:
        raise BadRequestError(f"{_CA} has a damaged certificate; {_ALLOWED}") from error
    return context
