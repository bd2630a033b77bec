"""Lets a handler that works in several steps run each step in the cells that have the instances."""

from __future__ import annotations

import asyncio
import codecs
import inspect
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final, get_type_hints, overload

import msgspec

from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.view.queries.request import FeatureRequest, ViewRequest

# The options of a route that only the view of another cell calls.
BETWEEN_CELLS: Final[dict[str, Any]] = {
    "since": Since("1.8.0"),
    "dialect": Dialect.REST,
    "is_internal": True,
    "spread": Spread.OWN_CELL,
}


class _Invocation(msgspec.Struct):
    """A function's argument, with the body and the scopes of the client's request."""

    argument: msgspec.Raw
    body: msgspec.Raw
    scopes: frozenset[str] | None


class CellFunction[Argument, Result]:
    """A function of a request and one argument. In the own cell it is just called, so one cell pays nothing for it.

    Each method raises `Refused` if the function does, or if a cell does not answer.
    """

    def __init__(self, function: Callable[..., Any], declared: CellRoute) -> None:
        self._function = function
        self._declared = declared

    async def run_in(self, cell: int, request: ViewRequest, argument: Argument) -> Result:
        """Return the result in one cell."""
        result: Result
        if cell == request.view.cells.own:
            called = self._function(request, argument)
            result = await called if inspect.iscoroutine(called) else called
            return result
        declared = self._declared
        body = request.body.removeprefix(codecs.BOM_UTF8) if declared.reads_body else b"{}"
        invocation = _Invocation(msgspec.Raw(msgspec.json.encode(argument)), msgspec.Raw(body), request.scopes)
        content = await request.view.cells.call(
            cell,
            f"POST {declared.path}",
            invocation,
            request.name,
            changes=declared.changes,
            may_lag=declared.may_lag,
        )
        result = msgspec.json.decode(content or b"null", type=self._types[-1])
        return result

    async def run_in_each(self, request: ViewRequest, arguments: Mapping[int, Argument]) -> dict[int, Result]:
        """Return the results in the cells that have an argument, in the order of the cells."""
        own = request.view.cells.own
        others = [cell for cell in arguments if cell != own]
        answers = await asyncio.gather(*(self.run_in(cell, request, arguments[cell]) for cell in others))
        results = dict(zip(others, answers, strict=True))
        # In a task of its own, this would escape the limit on a handler's time.
        if own in arguments:
            results[own] = await self.run_in(own, request, arguments[own])
        return {cell: results[cell] for cell in sorted(results)}

    async def run_in_all(self, request: ViewRequest, argument: Argument) -> dict[int, Result]:
        """Return the results in all cells."""
        return await self.run_in_each(request, dict.fromkeys(request.view.cells.all, argument))

    def serve(self, request: ViewRequest) -> Any:
        """Call the function for another cell."""
        invocation = msgspec.json.decode(request.body, type=_Invocation)
        original = replace(request, body=bytes(invocation.body), scopes=invocation.scopes)
        return self._function(original, msgspec.json.decode(invocation.argument, type=self._types[1]))

    @cached_property
    def _types(self) -> list[Any]:
        return list(get_type_hints(self._function).values())


@dataclass(frozen=True)
class CellRoute:
    """A decorator that makes a `CellFunction`, and declares the route at which other cells call it.

    Attributes:
        reads_body: the function needs the client's body, which the handler has found to be JSON.
        changes, may_lag: as for `CellViews.call`.
    """

    router: Router[Any]
    path: str
    reads_body: bool = False
    changes: bool = False
    may_lag: bool = False

    @overload
    def __call__[Argument, Result](
        self, function: Callable[[FeatureRequest[Any], Argument], Awaitable[Result]]
    ) -> CellFunction[Argument, Result]: ...

    @overload
    def __call__[Result, Argument](
        self, function: Callable[[FeatureRequest[Any], Argument], Result]
    ) -> CellFunction[Argument, Result]: ...

    def __call__(self, function: Callable[..., Any]) -> CellFunction[Any, Any]:
        """The function's annotations are the types as which its argument and its result travel."""
        declared = CellFunction[Any, Any](function, self)
        self.router.add("POST", self.path, declared.serve, **BETWEEN_CELLS)
        return declared
