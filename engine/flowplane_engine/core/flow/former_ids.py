"""Lets what is imported from Camunda 7 keep its id, which applications have stored.

/engine-rest and JUEL use a former id in place of the key. The state has no index of these ids: the view finds their
keys. A version of a process or a decision gets its former id with its deployment.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.partitioning import FIRST_PARTITION, PARTITION_SHIFT
from flowplane_engine.core.records.events import FormerIdSet
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format
from flowplane_engine.core.tables.instances import Job

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance

# Camunda 7 stores 64 characters. A comma separates ids in a query, and a slash ends one in a path.
_FORMER_ID: Final = re.compile(r"[^\x00-\x20,/\ud800-\udfff]{1,64}")
_KEY: Final = re.compile("[1-9][0-9]{0,17}")


def find_key(given_id: str) -> int | None:
    """Return the key that an id ends with. The numbers of Camunda 7's own counter are far below any key."""
    digits = given_id.rpartition(":")[2]
    if _KEY.fullmatch(digits) and int(digits) >= FIRST_PARTITION << PARTITION_SHIFT:
        return int(digits)
    return None


def may_be_former_id(given_id: str) -> bool:
    """Return whether an import could have kept this id."""
    return find_key(given_id) is None and _FORMER_ID.fullmatch(given_id) is not None


def check_former_id(former_id: str) -> None:
    """Raise `CommandRejected` unless clients could use this id."""
    if not may_be_former_id(former_id):
        rule = "It needs 1 to 64 characters without spaces, commas and slashes, and must not look like a key."
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"The id {former_id[:100]!r} cannot be kept. {rule}")


def set_former_id(tokens: Tokens, named: ElementInstance | Job, former_id: str) -> None:
    """Name a process instance, a user task or an external task. Raises `CommandRejected`."""
    check_former_id(former_id)
    require_format(tokens, OUTAGES_FORMAT, tokens.host.find_common_format(), "Ids from Camunda 7")
    if isinstance(named, Job):
        tokens.emit(FormerIdSet(named.owner.key, former_id, named.key))
    else:
        tokens.emit(FormerIdSet(named.key, former_id))
