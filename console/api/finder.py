"""The search across clusters. Its query and its matches are workflow state."""

from __future__ import annotations

from dataclasses import replace
from time import monotonic

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from console.views.finder import search_view
from provisioning import selectors
from provisioning.api.base import ActorView
from provisioning.api.queries import ClusterQuery
from tenants.api.base import page_response, page_serializer
from tenants.api.fields import one_of
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import accepts
from tenants.paging import Slice, slice_of
from tenants.roles import Permission

# No further cluster is asked after this time, so that slow ones cannot add up.
_PAGE_SECONDS = 3


class FindQuery(ClusterQuery):
    """What to find, and in which clusters."""

    q = serializers.CharField(
        required=False,
        max_length=1000,
        help_text="A process's or monitor's name, or an instance's key. With `variables:read`, also a business key or "
        "a variable's value. Without it, any process or monitor matches.",
    )


class MatchShape(ResponseSchema):
    """Something that was found."""

    kind = one_of(("instance", "process", "monitor"))(help_text="What was found.")
    id = serializers.CharField(help_text="Its key or id in the cluster's view.")
    title = serializers.CharField(help_text="What to call it in a list of results.")
    place = serializers.CharField(help_text="Where it is, for people.")


class ClusterMatchesShape(ResponseSchema):
    """The first matches in one cluster."""

    cluster_id = serializers.UUIDField(source="row.pk", help_text="The cluster that was searched.")
    cluster_name = serializers.CharField(source="row.name", help_text="What the team calls that cluster.")
    matches = MatchShape(many=True, help_text="What was found there.")
    error = serializers.CharField(source="reason", allow_null=True, help_text="Why it could not be searched.")


class FindView(ActorView):
    """Searches the views of the organization's clusters."""

    @extend_schema(operation_id="find_in_clusters", responses=page_serializer("ClusterMatches", ClusterMatchesShape))
    @accepts(FindQuery)
    def get(self, request: Request) -> Response:
        """Search each cluster, the newest first. A page ends early when clusters are slow, so follow `next_cursor`."""
        self.actor.require(Permission.WORKFLOWS_READ)
        text, deadline = self.query.pop("q", ""), monotonic() + _PAGE_SECONDS
        clusters, items = selectors.clusters_of(self.actor, self.page), []
        for detail in clusters:
            items.append({"row": detail.row, **search_view(self.actor, detail, text)})
            if monotonic() > deadline:
                break
        asked = slice_of([detail.row for detail in clusters], replace(self.page, limit=len(items)))
        page = Slice(items, asked.next_cursor or clusters.next_cursor)
        return page_response(page, lambda item: dict(ClusterMatchesShape(item).data))
