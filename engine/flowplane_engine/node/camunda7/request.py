"""What the handler of a route works with. A body's member that the engine cannot follow is refused by name."""

from __future__ import annotations

import codecs
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, ClassVar, Final, TypeAlias
from urllib.parse import quote

import msgspec

from flowplane_engine.core.state.formats import OUTAGES_FORMAT, find_first_release
from flowplane_engine.languages.variable_json import NO_VARIABLES
from flowplane_engine.node.camunda7.files import is_file, store_files
from flowplane_engine.node.camunda7.lenient_values import convert_member
from flowplane_engine.node.gateway.arguments import read_variables
from flowplane_engine.node.gateway.calls.camunda7 import Camunda7Call
from flowplane_engine.node.gateway.camunda7 import dispatch
from flowplane_engine.node.gateway.camunda7.commands import Command
from flowplane_engine.node.gateway.own_protocol import Found, FoundValue
from flowplane_engine.node.rest.members import decode_members, list_members
from flowplane_engine.node.rest.request import drop_result, read_view_response
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.node.server.http_head import HttpHead
from flowplane_engine.protocol.camunda7.names import UNKNOWN_KEY, read_id
from flowplane_engine.protocol.camunda7.variables import TypedValue, store_variables
from flowplane_engine.protocol.messages import NO_VIEW, REST_TARGET, ClientRequest
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.routes.declaration import FIRST_CAMUNDA7, Process, Router, Spread
from flowplane_engine.protocol.routes.dialects import Dialect

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.gateway.declaration import Command as GatewayCommand
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.rest.request import AskView
    from flowplane_engine.node.view_host.worker_presence import WorkerPresence
    from flowplane_engine.protocol.requests import Scope
    from flowplane_engine.support.replies import Reply
    from flowplane_engine.support.tasks import BackgroundTasks

Variables: TypeAlias = dict[str, TypedValue]

# Clients send the options that their users have not set with these values.
_UNSET_VALUES: Final = (b"[]", b"{}", b"false", b'""')


class Body(msgspec.Struct, rename="camel", forbid_unknown_fields=True, omit_defaults=True):
    """A JSON object in a request.

    `unfollowed` names all further members that Camunda 7 reads. They are refused, and any other member is ignored, as
    it is there. Without that list, every unknown member is refused.
    """

    unfollowed: ClassVar[tuple[str, ...] | None] = None


@dataclass(frozen=True, slots=True)
class History:
    """The cluster's history, as this node reaches it."""

    node: Node
    view: AskView | None

    async def ask_view(
        self,
        route: str,
        name: str = "",
        query: str = "",
        body: bytes = b"",
        *,
        changes: bool = False,
        scopes: frozenset[str] | None = None,
    ) -> HttpResponse:
        """Return what a route of the view says, once the view has all acknowledged commands.

        A request that `changes` something is never repeated, and is replicated before its response.
        Raises `Refused`.
        """
        if self.view is None:
            raise Refused(NO_VIEW, HTTPStatus.NOT_IMPLEMENTED)
        target = f"{REST_TARGET}{quote(name, safe='')}?{query}"
        call = ClientRequest("POST" if changes else "GET", target, body, scopes, rest_route=route)
        return await read_view_response(await self.view(call))

    async def read_view(self, route: str, name: str = "", body: object = None) -> Any:
        """Like `ask_view`, with JSON values in both directions."""
        response = await self.ask_view(route, name, body=msgspec.json.encode(body or {}))
        return msgspec.json.decode(response.body)


@dataclass(frozen=True, slots=True)
class Cluster(History):
    """The cluster, as this node reaches it."""

    commands: Commands
    presence: WorkerPresence
    background: BackgroundTasks
    # Returns the scopes and the subject of an authorization header. An engine without tokens has none.
    read_scopes: Callable[[str], frozenset[str]] | None = None

    @property
    def is_upgraded(self) -> bool:
        """Whether all nodes know named deployments, start forms and File variables."""
        return self._reads_format(OUTAGES_FORMAT)

    def _reads_format(self, data_format: int) -> bool:
        return max(self.node.first_replica.state.format, self.node.find_common_format()) >= data_format

    def check_release(self, data_format: int = OUTAGES_FORMAT) -> None:
        """Raise `Refused` unless all nodes have the release that has brought a data format."""
        if not self._reads_format(data_format):
            reason = f"This needs release {find_first_release(data_format)} on all nodes, and nothing was done."
            raise Refused(f"{reason} Try again after the upgrade.", RpcStatus.UNAVAILABLE)

    def run(self, key: int, command: Command, variables: bytes = NO_VARIABLES) -> Reply[bytes]:
        """Run a command on the partition of a key. A start goes to any partition."""
        return dispatch.send(self.commands, Camunda7Call(key, command, variables)).convert(_read_content)

    def find[Result](self, key: int, command: Command, decode: Callable[[bytes], Result]) -> Reply[Result]:
        """Run a command that gives a `FoundValue`. `decode` reads the result of another node."""
        reply = dispatch.send(self.commands, Camunda7Call(key, command, NO_VARIABLES))
        return reply.convert(lambda found: found.read_value(decode))


@dataclass(slots=True)
class Camunda7Request:
    """A request. `names` are the variable segments of its path, and `scopes` those of its token, if that has any."""

    cluster: Cluster
    head: HttpHead
    names: tuple[str, ...]
    parameters: dict[str, str]
    scopes: frozenset[str] | None
    content: bytes
    # The ids of the documents that hold its File variables.
    uploads: list[str] = field(default_factory=list)

    @property
    def key(self) -> int:
        """The key in the path's id. Raises `Refused`."""
        key = read_id(self.names[0])
        if key == UNKNOWN_KEY:
            raise Refused(f"Nothing has the id {self.names[0][:100]!r}.", HTTPStatus.NOT_FOUND)
        return key

    def read[Kind: Body](self, kind: type[Kind]) -> Kind:
        """Return the JSON body. Raises `Refused`."""
        return read_object(self.content, kind)

    async def store(self, variables: Variables) -> bytes:
        """Like `to_stored`, but first store the files among the variables as documents."""
        if any(map(is_file, variables.values())):
            self.cluster.check_release()
            variables = await store_files(self.cluster.commands, variables, self.uploads)
        return to_stored(variables)

    def run_with_stored[Result](self, run: Callable[..., Awaitable[Result]], *groups: Variables) -> Awaitable[Result]:
        """Call `run` with each group of variables as it is stored. Only a file among them has to be waited for."""
        if any(is_file(variable) for group in groups for variable in group.values()):
            return self._store_and_run(run, groups)
        return run(*map(to_stored, groups))

    async def _store_and_run[Result](
        self, run: Callable[..., Awaitable[Result]], groups: tuple[Variables, ...]
    ) -> Result:
        return await run(*[await self.store(group) for group in groups])

    def read_flag(self, name: str, *, default: bool = False) -> bool:
        """Return a query parameter that is true or false. Raises `Refused`."""
        text = self.parameters.get(name, str(default)).lower()
        if text not in ("true", "false"):
            raise Refused(f"The query parameter {name} is true or false.")
        return text == "true"

    def refuse_flags(self, *names: str) -> None:
        """Raise `Refused` if one of these query parameters is true."""
        for name in names:
            if self.read_flag(name):
                raise Refused(f"This engine cannot follow {name}=true. Nothing was changed.")

    def call[Message, Result](self, command: GatewayCommand[Message, Result], message: Message) -> Reply[Result]:
        """Begin a command, and return its reply."""
        return self.cluster.commands.run(command, message)

    def call_for_no_content[Message](self, command: GatewayCommand[Message, Any], message: Message) -> Reply[None]:
        """Begin a command whose success is all that the client learns."""
        return self.cluster.commands.run(command, message).convert(drop_result)


def make_router(*scopes: Scope) -> Router[Camunda7Request]:
    """Return a router for routes that the node serves, to a token with one of these scopes."""
    return Router(FIRST_CAMUNDA7, dialect=Dialect.CAMUNDA7, process=Process.NODE, scopes=scopes, spread=Spread.OWN_CELL)


def to_stored(variables: Variables) -> bytes:
    """Return a body's variables for a command. Raises `Refused`."""
    if not variables:
        return NO_VARIABLES
    return read_variables(store_variables(variables).decode())


def read_object[Kind: Body](content: bytes, kind: type[Kind]) -> Kind:
    """Return a JSON object as this kind. A member that is null counts as missing. Raises `Refused`."""
    try:
        # Raw values are not checked for their encoding, so the bytes become a text first.
        text = content.removeprefix(codecs.BOM_UTF8).decode().strip()
        if text in ("", "null"):
            text = "{}"
        return decode_members(text, kind, _check_unknown, convert_member)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        advice = ""
        # This is how msgspec names a value in a dictionary.
        if str(error).endswith("[...]`") and "object" in str(error).partition(", got")[0].lower():
            advice = ' Write each variable as in {"total": {"value": 120, "type": "Long"}}.'
        raise Refused(f"The body is not valid: {error}.{advice}") from None


def _check_unknown(kind: type[Body], name: str, value: bytes) -> None:
    is_ignored = kind.unfollowed is not None and name not in kind.unfollowed
    if not is_ignored and b"".join(value.split()) not in _UNSET_VALUES:
        raise Refused(f"This engine cannot follow {name[:100]!r} here. It takes: {', '.join(list_members(kind))}.")


def _read_content(found: Found) -> bytes:
    if isinstance(found, FoundValue):
        raise TypeError("This command gives a value, which `Cluster.find` reads.")
    return found.content
