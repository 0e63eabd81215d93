"""Derives the name of a lock from the arguments of a decorated function."""

from __future__ import annotations

import inspect
import re
from annotationlib import Format
from collections.abc import Callable
from string import Formatter
from typing import Any

from ._errors import BadRequestError
from ._stable_text import ADDRESS, check_field, check_format, unstable

# A template for `str.format` whose fields are parameters, or a function with the same parameters.
Naming = str | Callable[..., str]


class _NameFormatter(Formatter):
    """Rejects a value whose text differs between processes, because its lock would exclude nobody."""

    def convert_field(self, value: Any, conversion: str | None) -> Any:
        if inspect.isroutine(value):
            raise unstable(f"{value.__name__} is a function, which a template does not call")
        check_field(value, conversion)
        return super().convert_field(value, conversion)

    def format_field(self, value: Any, format_spec: str) -> Any:
        check_format(value, format_spec)
        return super().format_field(value, format_spec)


_formatter = _NameFormatter()


def namer_of(naming: Naming, function: Callable[..., object]) -> Callable[..., str]:
    """A call gets the same name whether it passes a value by position, by keyword or by default."""
    if not callable(function):
        raise TypeError('the decorator needs the name of a lock: write @client.locked("order/{order_id}")')
    signature = _signature_of(function)
    if not callable(naming):
        _check_template(naming, signature)

    def name_for(*args: object, **kwargs: object) -> str:
        bound = signature.bind(*args, **kwargs)
        bound.apply_defaults()
        if not callable(naming):
            return _formatter.vformat(naming, (), bound.arguments)
        name = naming(*bound.args, **bound.kwargs)
        if isinstance(name, str) and ADDRESS.search(name):
            raise unstable(f"{name!r} contains a memory address")
        return name

    return name_for


def _signature_of(function: Callable[..., object]) -> inspect.Signature:
    # An annotation may name a class that does not exist yet, or only for the type checker.
    return inspect.signature(function, annotation_format=Format.STRING)


def _check_template(template: str, signature: inspect.Signature) -> None:
    try:
        fields = [field for _, field, _, _ in _formatter.parse(template) if field is not None]
    except (TypeError, ValueError) as error:
        raise BadRequestError(f"the name {template!r} is no valid template: {error}") from None
    for field in fields:
        if re.split(r"[.\[]", field)[0] not in signature.parameters:
            known = ", ".join(signature.parameters)
            raise BadRequestError(f"{{{field}}} in the name {template!r} is none of the parameters ({known})")
