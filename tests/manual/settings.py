"""Compares the variables and chart values in an example with those that the product reads."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from fnmatch import filter as filter_names
from functools import cache
from typing import Any

import jsonschema
import yaml
from django.core.exceptions import ImproperlyConfigured
from flowplane_engine.node import settings as engine_settings

from common.client_variables import CLIENT_VARIABLES
from config.connections.stores import read_region_stores
from config.env import PREFIX
from config.settings import env
from embedded.setup import CHECKOUT
from flowplane.command.subcommands import format_help

_VARIABLE = re.compile(rf"\b{PREFIX}[A-Z][A-Z0-9_*]*")
# A value's path, such as `edge.replicas`, and perhaps its value.
_VALUE = re.compile(r"([a-z][A-Za-z]*(?:\.[a-z][A-Za-z0-9]*)+)(?:: (.+))?")
# The name of a file, such as `web.pem`, looks like a value's path.
_FILE_SUFFIXES = (".env", ".key", ".pem", ".yaml")


def check_variables(text: str) -> Iterator[str]:
    """Yield the variables that no program reads. A name may end in `*`."""
    yield from (f"nothing reads {name}" for name in _VARIABLE.findall(text) if not filter_names(_variables(), name))


def check_yaml(text: str) -> Iterator[str]:
    """Yield why a document is neither one chart's values nor the regions' backup stores."""
    faults = [_list_faults(schema, yaml.safe_load(text)) for schema in _schemas()]
    try:
        read_region_stores(text, None)
    except ImproperlyConfigured as error:
        if all(faults):
            yield from (*(fault for of_chart in faults for fault in of_chart), str(error))


def check_value_path(text: str) -> Iterator[str]:
    """Yield why no chart has a value whose path begins like one of a chart."""
    found = _VALUE.fullmatch(text)
    if not found or text.endswith(_FILE_SUFFIXES):
        return
    path = found[1].split(".")
    document = yaml.safe_load(found[2] or "null")
    for name in reversed(path):
        document = {name: document}
    schemas = [schema for schema in _schemas() if path[0] in schema["properties"]]
    faults = [_list_faults(schema, document, has_values=bool(found[2])) for schema in schemas]
    if faults and all(faults):
        yield from faults[0]


@cache
def _variables() -> set[str]:
    engine = engine_settings._make_parser({})
    return {
        *(f"{PREFIX}{name}{suffix}" for name in env.defaults for suffix in ("", "_FILE")),
        *CLIENT_VARIABLES,
        *(engine_settings._variable_of(action.dest) for action in engine._actions if action.metavar),
        # The engine's secrets and the demo's settings have no option, so only the help texts name them.
        *(name for action in engine._actions for name in _VARIABLE.findall(action.help or "")),
        *_VARIABLE.findall(format_help(["demo"])),
    }


@cache
def _schemas() -> list[Any]:
    return [json.loads(file.read_text()) for file in sorted(CHECKOUT.glob("charts/*/values.schema.json"))]


def _list_faults(schema: Any, document: object, *, has_values: bool = True) -> list[str]:
    # An example shows only some of the values, and may shorten one, as in `age1...`.
    errors = jsonschema.Draft7Validator(schema).iter_errors(document)
    return [
        f"{error.json_path}: {error.message}"
        for error in errors
        if error.validator != "required"
        and not str(error.instance).endswith("...")
        and (has_values or error.instance is not None)
    ]
