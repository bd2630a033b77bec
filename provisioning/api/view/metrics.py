"""The routes for a team's own Prometheus: service discovery, and each cluster's metrics."""

from __future__ import annotations

import re
import zlib
from typing import Any
from urllib.parse import urlsplit
from uuid import UUID

from django.conf import settings
from django.http import HttpResponse
from django.urls import reverse
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning import selectors
from provisioning.api.base import ActorView
from provisioning.api.queries import ClusterQuery
from provisioning.api.view.proxy import LiveView
from provisioning.workflows.metrics import render_metrics
from tenants.api.strict import AnyMediaType, accepts
from tenants.paging import MAX_LIMIT, Page
from tenants.roles import Permission


class MetricsTarget(serializers.Serializer[Any]):
    """One cluster, as Prometheus's HTTP service discovery reads it."""

    targets = serializers.ListField(
        child=serializers.CharField(), help_text="The host of Flowplane's API, which serves the cluster's metrics."
    )
    labels = serializers.DictField(
        child=serializers.CharField(),
        help_text="`instance` (the cluster's id), `cluster_name`, `stage`, `region`, and `tag_KEY` for each tag. In a "
        "key, `_` replaces what Prometheus forbids. If two keys are then alike, a changed one gets a checksum.",
    )


class MetricsTargetsView(ActorView):
    """The clusters to scrape. Prometheus knows no pages."""

    @extend_schema(
        operation_id="list_metrics_targets", summary="List clusters for Prometheus", responses=MetricsTarget(many=True)
    )
    @accepts(type("ClusterFilter", (ClusterQuery,), {"limit": None, "cursor": None}))
    def get(self, request: Request) -> Response:
        """Return the targets for `http_sd_configs`. Needs `clusters:read` and `workflows:read`."""
        self.actor.require(Permission.WORKFLOWS_READ)
        targets, cursor = [], ""
        while True:
            page = selectors.clusters_of(self.actor, Page(MAX_LIMIT, cursor, self.query))
            targets += [_describe_target(it) for it in page if not it.situation.is_temporary]
            if not (cursor := page.next_cursor):
                return Response(targets)


class MetricsView(LiveView):
    """One cluster's metrics."""

    content_negotiation_class = AnyMediaType

    @extend_schema(
        operation_id="get_metrics",
        summary="Read a cluster's metrics",
        responses={(200, "text/plain"): OpenApiTypes.STR},
        tags=["view"],
    )
    def get(self, request: Request, cluster_id: UUID) -> HttpResponse:
        """Return Prometheus's text format, also for a cluster that does not answer. Needs `workflows:read`."""
        text = render_metrics(self.actor, selectors.cluster(self.actor, cluster_id))
        return HttpResponse(text, content_type=CONTENT_TYPE_PLAIN_0_0_4)


def _describe_target(cluster: selectors.ClusterDetail) -> dict[str, Any]:
    row, api = cluster.row, urlsplit(settings.API_URL)
    labels = {"__scheme__": api.scheme, "__metrics_path__": reverse("cluster-metrics", args=[row.pk])}
    labels |= {"instance": str(row.pk), "cluster_name": row.name, "stage": row.stage, "region": row.region_id}
    return {"targets": [api.netloc], "labels": labels | _label_tags(row.tags)}


def _label_tags(tags: dict[str, str]) -> dict[str, str]:
    """One invalid name would make Prometheus 2 refuse all targets."""
    names = [re.sub("[^A-Za-z0-9_]", "_", key) for key in tags]
    labels = {}
    for name, (key, value) in zip(names, tags.items(), strict=True):
        suffix = f"_{zlib.crc32(key.encode()):08x}" if name != key and names.count(name) > 1 else ""
        # Prometheus drops a label without a value.
        labels[f"tag_{name}{suffix}"] = value or "true"
    return labels
