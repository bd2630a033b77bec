"""The routes for a cluster's former engine."""

from __future__ import annotations

from provisioning.api import schemas
from provisioning.api.base import (
    ClusterActionView,
    describe_action,
)
from provisioning.former.requests import delete_former_data, start_on_new_engine, stop_former_engine


@describe_action(
    "start_on_new_engine",
    "Start a cluster on the new engine",
    "For a cluster whose `is_managed` is false. The former engine stops permanently, and its data and backups are "
    "kept. The cluster keeps its id, name, endpoint, credentials and history. It starts empty, so redeploy your "
    "processes.",
    schemas.NewEngineStart,
)
class StartOnNewEngineView(ClusterActionView):
    """Moves a cluster from a former engine to the new one."""

    service = staticmethod(start_on_new_engine)
    body = schemas.NewEngineStart


@describe_action(
    "stop_former_engine",
    "Stop a cluster's former engine permanently",
    "Flowplane cannot start it again. Its data and backups are kept.",
)
class StopFormerEngineView(ClusterActionView):
    """Stops a former engine."""

    service = staticmethod(stop_former_engine)


@describe_action(
    "delete_former_data",
    "Delete the data of a cluster's former engine",
    "The former engine must not be running. The cluster, the new engine's data and all backups are kept.",
)
class DeleteFormerDataView(ClusterActionView):
    """Deletes a former engine's folder or volumes."""

    service = staticmethod(delete_former_data)
