"""The engine's HTTP interfaces, and how each of them reads the path of a request."""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Final

VIEW_PREFIX: Final = "/view/v1/"
REST_PREFIX: Final = "/v2"
CAMUNDA7_PREFIX: Final = "/engine-rest"
_CAMUNDA7_TARGET: Final = re.compile(f"/*{CAMUNDA7_PREFIX}([/?]|$)")
_SLASHES: Final = re.compile("//+")


class Dialect(StrEnum):
    """An HTTP interface, which has its own prefix and its own formats for bodies and errors."""

    # Flowplane's own interface, below /view/v1. Only the paths of this dialect begin without a slash.
    VIEW = "view"
    # The interface of the official clients, below /v2.
    REST = "rest"
    # Camunda 7's interface, below /engine-rest.
    CAMUNDA7 = "camunda7"
    # The interface for the control plane, which has an address of its own.
    MANAGEMENT = "management"
    # The routes that only a test engine has.
    TEST = "test"

    def read_path(self, target: str) -> str:
        """Return a request's path as routes declare it. It is empty if the request is outside of this dialect."""
        path = target.partition("?")[0]
        match self:
            case Dialect.REST:
                path = _drop_extra_slashes(path)
                if path.startswith(f"{REST_PREFIX}/"):
                    return path.removeprefix(REST_PREFIX)
            case Dialect.CAMUNDA7:
                if is_camunda7(path):
                    path = _drop_extra_slashes(path).removeprefix(CAMUNDA7_PREFIX)
                    return path.removeprefix("/engine/default") or "/"
            case Dialect.VIEW:
                if path.startswith(VIEW_PREFIX):
                    return path.removeprefix(VIEW_PREFIX).strip("/")
            case Dialect.MANAGEMENT:
                return path
            case Dialect.TEST:
                return _drop_extra_slashes(path)
        return ""


def is_camunda7(target: str) -> bool:
    """Return whether a request is one below /engine-rest."""
    return _CAMUNDA7_TARGET.match(target) is not None


def _drop_extra_slashes(path: str) -> str:
    """A client's base address may end in a slash, and the client then sends two."""
    if "//" in path:
        path = _SLASHES.sub("/", path)
    return path.rstrip("/")
