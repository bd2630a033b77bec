"""Moves and recoveries."""

from __future__ import annotations

from django.http import HttpRequest, JsonResponse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe
from rest_framework import serializers

from provisioning.api.base import ClusterActionView, describe_action
from provisioning.backends.engine.names import parse_id
from provisioning.selectors.moves import read_placement
from provisioning.services.moves.requests import move_cluster, recover_cluster
from tenants.api.base import StrictSerializer


class MoveBody(StrictSerializer):
    """Where the cluster goes."""

    region = serializers.CharField(
        max_length=100, default="", allow_blank=True, help_text="Default: the least utilized region that suits it."
    )


@describe_action(
    "move_cluster",
    "Move a cluster to another region",
    "It keeps its id, address, credentials, data, history, settings and backups. Clients pause briefly. If a step "
    "fails, the cluster stays where it is.",
    MoveBody,
)
class MoveView(ClusterActionView):
    """Moves a cluster."""

    service = staticmethod(move_cluster)
    body = MoveBody


@describe_action(
    "recover_cluster",
    "Recover a cluster of a lost region",
    "It starts in another region with its id, address and credentials, from its newest archived time or backup. Later "
    "work is lost; the preview's `warnings` name that time and what may repeat.",
    MoveBody,
)
class RecoverView(ClusterActionView):
    """Recovers a cluster."""

    service = staticmethod(recover_cluster)
    body = MoveBody


@require_safe
@never_cache
def placement(request: HttpRequest) -> JsonResponse:
    """Tell an engine whether it has been replaced. An unknown cluster gets 0, like one that has never moved."""
    cluster_id = parse_id(request.GET.get("cluster", ""))
    return JsonResponse({"placement": read_placement(cluster_id) if cluster_id else 0})
