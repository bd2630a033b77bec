"""Asks the views of other cells, through this view's node."""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import Awaitable, Callable, Iterable, Sequence
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, TypeAlias
from urllib.parse import quote

import msgspec

from flowplane_engine.protocol.messages import REST_TARGET, AskCell, ClientRequest, Response
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from flowplane_engine.protocol.cells import CellMap

SendToCell: TypeAlias = Callable[[AskCell], Awaitable[Response]]

# A handler that has waited this long can still answer its own client.
_SECONDS: Final = 7.0


class CellViews:
    """The active views of all cells. Other requests use this view's SQLite file while a method waits."""

    def __init__(self, read_map: Callable[[], CellMap], send: SendToCell | None) -> None:
        self._read_map = read_map
        self._send = send

    @property
    def own(self) -> int:
        """This view's cell."""
        return self._read_map().own

    @property
    def all(self) -> tuple[int, ...]:
        """The cells that may hold data."""
        return self._read_map().all

    @property
    def others(self) -> list[int]:
        """The other cells that may hold data."""
        return [cell for cell in self.all if cell != self.own]

    @property
    def are_several(self) -> bool:
        """Whether another cell may hold data."""
        return self.all != (self.own,)

    @property
    def is_first(self) -> bool:
        """Whether this view's cell has the first partition."""
        return self.own == self._read_map().first

    def find_cell(self, key: int) -> int:
        """Return the cell that has issued a key."""
        return self._read_map().find_cell(key)

    def divide(self, keys: Iterable[int]) -> dict[int, list[int]]:
        """Return keys by the cells that have issued them, each in their given order."""
        cells = self._read_map()
        divided: dict[int, list[int]] = {}
        for key in keys:
            divided.setdefault(cells.find_cell(key), []).append(key)
        return divided

    async def ask(self, cell: int, request: ClientRequest, seconds: float = _SECONDS) -> Response:
        """Return what one cell's view answers alone, or a 503. With cell 0, the request spreads like a client's."""
        assert self._send is not None
        return await self._send(AskCell(msgspec.structs.replace(request, cell=cell, progress=None), seconds))

    async def call(
        self,
        cell: int,
        route: str,
        body: object = None,
        name: str = "",
        *,
        changes: bool = False,
        may_lag: bool = False,
    ) -> bytes:
        """Return the JSON of a route below /v2, once that view has all acknowledged commands. Raises `Refused`.

        A request that `changes` something is never repeated, and is replicated before its response.
        One that `may_lag` waits for the commands only as long as a request below /view/v1 does.
        """
        content = b"" if body is None else msgspec.json.encode(body)
        target = f"{REST_TARGET}{quote(name, safe='')}?"
        request = ClientRequest("POST" if changes else "GET", target, content, None, rest_route=route)
        request.may_lag = may_lag
        return read_content(await self.ask(cell, request))

    async def call_others(
        self, route: str, body: object = None, name: str = "", *, changes: bool = False
    ) -> dict[int, bytes]:
        """Like `call`, for all other cells at once. Raises `Refused` if one of them fails."""
        others = self.others
        contents = await asyncio.gather(*(self.call(cell, route, body, name, changes=changes) for cell in others))
        return dict(zip(others, contents, strict=True))

    async def collect[Result](
        self, cells: Sequence[int], route: str, body: object, kind: type[Result], seconds: float = _SECONDS
    ) -> dict[int, Result]:
        """Read an internal route in some cells, also if their views lag. The result lacks the cells that fail."""
        request = ClientRequest("GET", REST_TARGET, msgspec.json.encode(body), None, rest_route=route, may_lag=True)
        responses = await asyncio.gather(*(self.ask(cell, request, seconds) for cell in cells))
        return {
            cell: msgspec.json.decode(read_content(response), type=kind)
            for cell, response in zip(cells, responses, strict=True)
            if response.status == HTTPStatus.OK
        }


def read_content(response: Response) -> bytes:
    """Return the JSON in a view's response. Raises `Refused` with that view's own sentence."""
    if response.status >= HTTPStatus.BAD_REQUEST:
        raise Refused(response.detail, HTTPStatus(response.status), response.title)
    return zlib.decompress(response.body) if response.is_packed else response.body
