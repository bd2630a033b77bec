"""The baseline for the REST API: minimal REST framework views on the same rows.

They use the same authentication and table. They skip services, role permissions, operations, audit events and worker
notifications, and return only columns of the row.
"""

from __future__ import annotations

from typing import Any

from django.db.models import QuerySet
from django.urls import path
from rest_framework import generics, serializers
from rest_framework.pagination import PageNumberPagination

from config.urls import urlpatterns as product_patterns
from provisioning.models import Cluster, Region, Release, Size
from tenants.api.base import actor_in
from tenants.models import Audience

PAGE_ROWS = 50


class BareCluster(serializers.ModelSerializer[Cluster]):
    """The columns that the real API also returns. The caller sets the first six."""

    region = serializers.PrimaryKeyRelatedField(queryset=Region.objects.filter(is_open=True))
    plan_type = serializers.PrimaryKeyRelatedField(source="size", queryset=Size.objects.filter(is_offered=True))
    release = serializers.PrimaryKeyRelatedField(queryset=Release.objects.filter(is_offered=True))

    class Meta:
        model = Cluster
        chosen = ("name", "stage", "region", "plan_type", "channel", "release")
        read_only_fields = (
            "id",
            "partitions",
            "lifecycle",
            "is_protected",
            "delete_after",
            "spec_generation",
            "observed_generation",
            "conditions",
            "endpoint_grpc",
            "endpoint_rest",
            "backup_every_hours",
            "backups_kept",
            "drill_every_days",
            "backup_due_at",
            "drill_due_at",
            "data_source",
            "drill_of",
            "created_at",
        )
        fields = (*chosen, *read_only_fields)


class NumberedPagination(PageNumberPagination):
    """Page-number pagination, which needs a count and an offset."""

    page_size = PAGE_ROWS


class BareView(generics.GenericAPIView[Cluster]):
    """The base of both views."""

    serializer_class = BareCluster

    def get_queryset(self) -> QuerySet[Cluster]:
        """Return the organization's clusters, newest first."""
        rows = Cluster.objects.filter(organization_id=actor_in(self.request).organization, deleted_at=None)
        return rows.order_by("-created_at", "-pk")


class BareClusters(BareView, generics.ListCreateAPIView[Cluster]):
    """Lists clusters by page number, and creates them."""

    pagination_class = NumberedPagination

    def perform_create(self, serializer: serializers.BaseSerializer[Cluster]) -> None:
        """Insert the cluster and its required audience."""
        scope: dict[str, Any] = {"organization_id": actor_in(self.request).organization}
        chosen: dict[str, Any] = serializer.validated_data
        serializer.save(audience=Audience.objects.create(**scope), partitions=chosen["size"].partitions, **scope)


class BareClusterView(BareView, generics.RetrieveAPIView[Cluster]):
    """Returns one cluster."""


urlpatterns = [
    *product_patterns,
    path("bare/clusters", BareClusters.as_view()),
    path("bare/clusters/<uuid:pk>", BareClusterView.as_view()),
]
