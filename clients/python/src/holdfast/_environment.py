"""Reads the variables that configure the commands, for `from_env`. An empty one counts as unset.

The rules of all languages are the cases in test/conformance/variables.json.
"""

import base64
import logging
import os
import re
import ssl
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from ._errors import BadRequestError
from ._key import EnvironmentKey
from ._options import cluster_id_of, key_of, urls_of
from ._pytest_guard import check_address

# By option: its variable, and what checks the value.
_OPTIONS: dict[str, tuple[str, Callable[[str], object]]] = {
    "url": ("HOLDFAST_URL", urls_of),
    "api_key": ("HOLDFAST_API_KEY", partial(key_of, "api_key")),
    "cluster_id": ("HOLDFAST_CLUSTER_ID", cluster_id_of),
}
_CA = "HOLDFAST_CA"
VARIABLES = (*(name for name, _ in _OPTIONS.values()), _CA)

_INLINE_PREFIX = "base64:"
_PEM_BODIES = "-----BEGIN (?:X509 |TRUSTED )?CERTIFICATE-----([^-]*)"
# Line ends, also as the escape `\n`, indentation, quotes and padding.
_NOT_BASE64 = r"\\[rnt]|[^A-Za-z0-9+/]"
# The bundle of all public authorities has about 200 KB.
_FILE_BYTES_MAX = 4_194_304
_ALLOWED = f"allowed: a PEM file, its text, or {_INLINE_PREFIX} and the file in base64"


def with_environment(given: dict[str, Any]) -> dict[str, Any]:
    """Adds the options that are missing or None."""
    options = dict(given)
    for option, (name, check) in _OPTIONS.items():
        if options.get(option) is None and (value := _value_of(name)):
            try:
                check(value)
            except BadRequestError as error:
                raise _invalid(f"{name} is invalid: {error}") from None
            options[option] = value
    if given.get("api_key") is None:
        options["api_key"] = EnvironmentKey(options.get("api_key") or "")
    if options.get("url") is None:
        raise BadRequestError("HOLDFAST_URL is not set; example: http://127.0.0.1:7420")
    check_address(options["url"])
    return options


def environment_authorities() -> list[bytes]:
    """Returns each certificate of HOLDFAST_CA in DER."""
    if not (value := _value_of(_CA)):
        return []
    content = _content_of(value)
    # UTF-16 is ASCII with zero bytes. A file without PEM may be one certificate in DER.
    bodies = re.findall(_PEM_BODIES, content.decode("latin-1").replace("\0", ""))
    blocks = [_decode(body) for body in bodies] or [content]
    skipped = [number for number, der in enumerate(blocks, 1) if not _is_certificate(der)]
    if len(skipped) == len(blocks):
        raise BadRequestError(f"{_CA} has no certificate that can be parsed; {_ALLOWED}")
    if skipped:
        message = "%s: skipped what can't be parsed: certificate %s of %d"
        logging.getLogger("holdfast").warning(message, _CA, ", ".join(map(str, skipped)), len(blocks))
    return [der for number, der in enumerate(blocks, 1) if number not in skipped]


def private_context() -> ssl.SSLContext:
    """Verifies the chain and the host name. The chain may end at an issuing CA, without its root."""
    # The default context would also demand extensions that the certificates of many private authorities lack.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


def also_trusting(authorities: Iterable[bytes]) -> ssl.SSLContext:
    context = private_context()
    context.load_default_certs()
    context.load_verify_locations(cadata=b"".join(authorities))
    return context


def _value_of(name: str) -> str:
    # A value that was read from a file may begin with a byte order mark.
    return os.environ.get(name, "").removeprefix("\ufeff").strip()


def _invalid(message: str) -> BadRequestError:
    """The value may be a misplaced API key."""
    return BadRequestError(re.sub(r"\bhf_[\w-]+", "hf_...", message))


def _content_of(value: str) -> bytes:
    if value.startswith(_INLINE_PREFIX):
        return _decode(value.removeprefix(_INLINE_PREFIX))
    try:
        return os.fsencode(value) if "-----BEGIN" in value else _read_file(value)
    except OSError as error:
        raise _invalid(f"the file of {_CA} can't be read: {error}; {_ALLOWED}") from None


def _read_file(path: str) -> bytes:
    with open(path, "rb") as file:
        content = file.read(_FILE_BYTES_MAX + 1)
    if len(content) > _FILE_BYTES_MAX:
        raise OSError(f"it has more than {_FILE_BYTES_MAX} bytes")
    return content


def _decode(text: str) -> bytes:
    """Returns nothing, which is no certificate, if the text is damaged."""
    try:
        return base64.b64decode(re.sub(_NOT_BASE64, "", text), padded=False)
    except ValueError:
        return b""


def _is_certificate(der: bytes) -> bool:
    """The bytes after a certificate are OpenSSL's trust settings, which may forbid its use."""
    try:
        # A context keeps the certificate even if it then fails on those bytes, so this one is thrown away.
        private_context().load_verify_locations(cadata=der)
    except ValueError, ssl.SSLError:
        return False
    return True
