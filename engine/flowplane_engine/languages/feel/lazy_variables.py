"""Variables that are decoded when an expression first reads them, so that the others cost nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any


class LazyVariables(Mapping[str, Any]):
    """Values by their names. A copy into a `dict` decodes all of them, which `add_variables` avoids."""

    __slots__ = ("_decode", "_decoded", "_encoded")

    def __init__(self, decoded: dict[str, Any], encoded: Mapping[str, Any], decode: Callable[[str, Any], Any]) -> None:
        """`decoded` hides the same names in `encoded`. `decode` gets a name and its encoded value."""
        self._decoded = decoded
        self._encoded = encoded
        self._decode = decode

    def __getitem__(self, name: str) -> Any:
        if name not in self._decoded:
            self._decoded[name] = self._decode(name, self._encoded[name])
        return self._decoded[name]

    def __setitem__(self, name: str, value: Any) -> None:
        self._decoded[name] = value

    def __contains__(self, name: object) -> bool:
        return name in self._decoded or name in self._encoded

    def __iter__(self) -> Iterator[str]:
        return iter({**self._encoded, **self._decoded})

    def __len__(self) -> int:
        return len(self._encoded) + sum(name not in self._encoded for name in self._decoded)

    def __or__(self, added: Mapping[str, Any]) -> LazyVariables:
        return LazyVariables({**self._decoded, **added}, self._encoded, self._decode)


def add_variables(variables: Mapping[str, Any], added: Mapping[str, Any]) -> dict[str, Any] | LazyVariables:
    """Return a copy of variables in which some are added or replaced."""
    if type(variables) is LazyVariables:
        return variables | added
    return {**variables, **added}
