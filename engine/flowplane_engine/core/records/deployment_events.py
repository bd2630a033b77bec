"""The deployments that Camunda 7's clients have made. Only the first partition has them, in data format 7.

Design: docs/design/camunda7.md#deployments-tenants-and-files
"""

from __future__ import annotations

import msgspec

from flowplane_engine.core.records.event_base import Event


class DeployedFile(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A file of a deployment. Its content is that of its `versions`, or else the attachment with its `content_hash`."""

    name: str
    versions: tuple[int, ...] = ()
    content_hash: str = ""


class DeploymentRecorded(Event, tag=150):
    """Some files were deployed together. The state keeps this event as the deployment's record.

    Attributes:
        borrowed: the versions that another interface had deployed before. They stay when this deployment is deleted.
    """

    key: int
    name: str | None
    source: str | None
    time: int
    files: list[DeployedFile]
    borrowed: tuple[int, ...] = ()

    @property
    def versions(self) -> set[int]:
        """The keys of its processes, DMN files and forms, some of which may have been deleted since."""
        return {key for file in self.files for key in file.versions}


class DeploymentDeleted(Event, tag=151):
    """A deployment's record was deleted. Its versions and attachments have events of their own."""

    key: int
