"""Names the scopes of tokens, and reads the requests below /view/v1, whether the view answers them or a node."""

from __future__ import annotations

import codecs
import json
import re
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

import msgspec

from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.types import Json
from flowplane_shared.job_types import LIMITED_SCOPE

# A token's subject travels among its scopes, which every node passes on.
ACTOR_PREFIX = "actor:"


class Scope(StrEnum):
    """What a token may do."""

    READ = "workflows:read"
    READ_VARIABLES = "variables:read"
    WRITE = "workflows:write"
    WORK_TASKS = "tasks:work"
    MANAGE_TASKS = "tasks:manage"
    # Every token of a cluster's credential has this one, and only such a token has those that follow.
    CREDENTIAL = "credential"
    WRITE_MODELS = "models:write"
    ERASE = "data:erase"
    WORK_JOBS = "jobs:work"
    # A route that accepts this one must reach jobs only through commands (`node.gateway.limited_callers`).
    WORK_LISTED_JOBS = LIMITED_SCOPE
    READ_INSTANCES = "instances:read"
    WRITE_INSTANCES = "instances:write"
    PUBLISH = "messages:publish"
    WORK_USER_TASKS = "user_tasks:work"
    DEPLOY = "models:deploy"
    DELETE_MODELS = "models:delete"


# What a route accepts if a credential that is limited to some job types may use it.
WORKER_SCOPES = (Scope.WORK_JOBS, Scope.WORK_LISTED_JOBS)


def require_any(granted: frozenset[str] | None, accepted: tuple[Scope, ...]) -> None:
    """Raise `Refused` unless a token has one of the accepted scopes. None stands for a token without scopes."""
    if granted is not None and granted.isdisjoint(accepted):
        lack = "has scopes, and none covers this call"
        # Whoever lacks both scopes for jobs needs to hear only of the usual one.
        if named := [scope for scope in accepted if scope is not Scope.WORK_LISTED_JOBS]:
            lack = f"lacks the scope {' or '.join(named)}"
        raise Refused(f"The access token {lack}.", RpcStatus.PERMISSION_DENIED)


@dataclass(frozen=True, slots=True)
class Request:
    """A request. `name` is the variable part of its path."""

    name: str
    parameters: dict[str, list[str]]
    body: bytes
    scopes: frozenset[str] | None

    @property
    def key(self) -> int:
        """The key in the path. Raises `Refused`."""
        if not re.fullmatch("[0-9]{1,18}", self.name):
            raise Refused(f"{self.name[:100]!r} is not a key, which is a number.")
        return int(self.name)

    @property
    def actor_id(self) -> str | None:
        """The id of the user or API credential for which Flowplane asks, or a cluster credential's client id."""
        for scope in self.scopes or ():
            if scope.startswith(ACTOR_PREFIX):
                return scope.removeprefix(ACTOR_PREFIX)[:64]
        return None

    def may(self, scope: Scope) -> bool:
        """Return whether the token has this scope."""
        return self.scopes is None or scope in self.scopes

    def require(self, scope: Scope) -> None:
        """Raise `Refused` unless the token has this scope."""
        require_any(self.scopes, (scope,))

    def read_query[Input: msgspec.Struct](self, kind: type[Input]) -> Input:
        """Return the query parameters. An empty one counts as missing. Raises `Refused`."""
        known = {field.name: field for field in msgspec.structs.fields(kind)}
        values: Json = {}
        for name, given in self.parameters.items():
            if name not in known:
                others = ". This request takes no query parameters"
                if known:
                    others = f", only: {', '.join(known)}"
                raise Refused(f"There is no parameter {name[:100]!r} here{others}.")
            texts = [text.strip() for text in given if text.strip()]
            is_list = known[name].default_factory is list
            if len(texts) > 1 and not is_list:
                raise Refused(f"The parameter {name!r} is given more than once.")
            if texts:
                values[name] = texts if is_list else texts[0]
        try:
            return msgspec.convert(values, kind, strict=False)
        except msgspec.ValidationError as error:
            raise Refused(f"A parameter is not valid: {str(error).replace('$.', '')}.") from None

    def read_body[Body](self, kind: type[Body]) -> Body:
        """Return the JSON body. Raises `Refused`."""
        try:
            content = self.body.removeprefix(codecs.BOM_UTF8) or b"{}"
            body = msgspec.json.decode(content, type=kind, strict=False)
            json.loads(content, object_pairs_hook=_refuse_repeats, parse_int=str)
        except (msgspec.MsgspecError, UnicodeError, RecursionError) as error:
            raise Refused(f"The body is not valid: {str(error).replace('$.', '')}.") from None
        return body


def _refuse_repeats(members: list[tuple[str, Any]]) -> None:
    """Of repeated members only the last one would count, so a filter would lose a condition."""
    seen = set()
    for name, _ in members:
        if name in seen:
            raise Refused(f"The member {name[:100]!r} is given more than once.")
        seen.add(name)
