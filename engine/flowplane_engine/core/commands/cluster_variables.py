"""Changes cluster variables. The first partition decides, and tells the others."""

from __future__ import annotations

import hashlib
import re
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.core.records.events import ClusterVariablesSet
from flowplane_engine.core.records.requests import ClusterVariable, SetClusterVariables
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import FLOW_CONTROL_FORMAT, require_format
from flowplane_engine.languages.feel import EvaluationError, decode_json
from flowplane_engine.languages.juel.class_checks import check_classes
from flowplane_engine.languages.juel.own_classes import VARIABLE_NAME

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens

MAX_VARIABLES: Final = 1000
# Each partition keeps all values decoded.
MAX_TOTAL_BYTES: Final = 256 * 1024
# Besides a version, a change can expect that the variable is missing, or that it exists.
NO_VERSION: Final = "none"
ANY_VERSION: Final = "any"
_NAME: Final = re.compile("[a-zA-Z0-9_~@.+-]{1,256}")


def version_of(variable: ClusterVariable) -> str:
    """Return a text that changes with a variable's value."""
    return hashlib.sha256(variable.value).hexdigest()[:20]


def change_variable(tokens: Tokens, variable: ClusterVariable, expected: str, max_format: int) -> ClusterVariable:
    """Set or delete a variable, and return it. Empty metadata keeps what is stored. Raises `CommandRejected`."""
    table = tokens.state.cluster_variables
    stored = table.by_name.get((variable.name, variable.is_of_tenant))
    _check_version(variable.name, stored, expected)
    if not variable.metadata:
        variable = replace(variable, metadata=stored.metadata if stored else b"{}")
    if variable.value:
        _check_new(variable, [it for it in table.rows if it is not stored])
    require_format(tokens, FLOW_CONTROL_FORMAT, max_format, "Cluster variables")
    change = SetClusterVariables([variable])
    adopt_variables(tokens, change)
    tokens.send(ALL_OTHERS, change)
    return variable


def adopt_variables(tokens: Tokens, change: SetClusterVariables) -> None:
    """Change this partition's cluster variables."""
    require_format(tokens, FLOW_CONTROL_FORMAT, FLOW_CONTROL_FORMAT)
    tokens.emit(ClusterVariablesSet(change))


def reject_missing(name: str) -> CommandRejected:
    """Return the rejection for a variable that does not exist."""
    return CommandRejected(RejectionCode.NOT_FOUND, f"This scope has no cluster variable {name[:256]!r}.")


def _check_version(name: str, stored: ClusterVariable | None, expected: str) -> None:
    if stored is None:
        if expected not in ("", NO_VERSION):
            raise reject_missing(name)
    elif expected == NO_VERSION:
        raise CommandRejected(RejectionCode.ALREADY_EXISTS, f"The cluster variable {name!r} exists already.")
    elif expected not in ("", ANY_VERSION, version_of(stored)):
        reason = f"The cluster variable {name!r} has changed since you read it. Nothing was saved. Read it again."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)


def _check_new(variable: ClusterVariable, others: list[ClusterVariable]) -> None:
    if not _NAME.fullmatch(variable.name):
        reason = "A cluster variable's name has 1 to 256 characters, which are letters, digits or any of _ ~ @ . + -"
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, reason)
    size = sum(len(it.name) + len(it.value) + len(it.metadata) for it in (variable, *others))
    if len(others) >= MAX_VARIABLES or size > MAX_TOTAL_BYTES:
        reason = f"A cluster has at most {MAX_VARIABLES:,} cluster variables, with {MAX_TOTAL_BYTES >> 10} kB in all."
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, reason)
    try:
        value = decode_json(variable.value)
    except EvaluationError as error:
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The value cannot be stored: {error}.") from None
    if variable.name == VARIABLE_NAME:
        try:
            check_classes(value)
        except ValueError as error:
            reason = f"{VARIABLE_NAME} declares the classes of a Camunda 7 application, but {error}."
            raise CommandRejected(RejectionCode.INVALID_ARGUMENT, reason) from None
