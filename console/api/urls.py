"""The console's routes under /api/v1/."""

from __future__ import annotations

from django.urls import path

from console.api import finder, nodes, notifications

urlpatterns = [
    path("find", finder.FindView.as_view()),
    path("notifications", notifications.NotificationsView.as_view()),
    path("notifications/read", notifications.ReadNotificationsView.as_view()),
    path("clusters/<uuid:cluster_id>/nodes", nodes.NodesView.as_view()),
]
