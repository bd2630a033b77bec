"""What the control plane and the engine agree on about a credential that is limited to job types."""

from __future__ import annotations

import re
from typing import Final

MAX_JOB_TYPES: Final = 100
MAX_JOB_TYPE_LENGTH: Final = 255
# Such a credential has this scope in the place of `jobs:work`.
LIMITED_SCOPE: Final = "jobs:work_listed"
# Each other scope could read, skip or redirect the jobs of other types.
COMPATIBLE_SCOPES: Final = frozenset({LIMITED_SCOPE, "messages:publish"})
# Its tokens have an audience with this suffix. Releases that have no lists refuse it.
LIMITED_SUFFIX: Final = "/listed"
# Its tokens have the lowest valid revision of its list in this claim, because a node keeps only recent revocations.
REVISION_CLAIM: Final = "job_types_rev"
# Only Flowplane's own token for a change of a list has this scope.
WRITE_SCOPE: Final = "job_types:write"

_SUBJECT: Final = re.compile("j-(.+)-([0-9]{1,13})")


def name_revocation(client_id: str, min_revision: int) -> str:
    """Return the subject that revokes a credential's earlier lists. Earlier releases take at most 40 characters."""
    return f"j-{client_id}-{min_revision}"


def read_revocation(subject: str) -> tuple[str, int] | None:
    """Return the client id and the lowest valid revision, if a subject revokes lists."""
    found = _SUBJECT.fullmatch(subject)
    return (found[1], int(found[2])) if found else None
