"""The routes below a cluster's `view/`. Each has the same path as in the view's own interface."""

from __future__ import annotations

from django.urls import path

from provisioning.api.view.alert_mails import AlertMailsView
from provisioning.api.view.download import InstanceDownloadView, PerformanceDownloadView, WorkflowDownloadView
from provisioning.api.view.job_types import CredentialJobTypesView
from provisioning.api.view.metrics import MetricsView
from provisioning.api.view.promotions import PromotionView
from provisioning.api.view.proxy import make_proxy
from provisioning.api.view.series import ProcessPausesView, RerunView
from provisioning.api.view.task_members import TaskColleaguesView, TaskMailsView
from provisioning.api.view.undo import UndoView
from provisioning.api.view.variables import CurrentVariablesView
from provisioning.workflows.contract import ROUTES

urlpatterns = [
    path("alert-mails", AlertMailsView.as_view()),
    path("changes/<str:change_id>/undo", UndoView.as_view()),
    path("credentials/<uuid:credential_id>/job-types", CredentialJobTypesView.as_view()),
    path("download", WorkflowDownloadView.as_view()),
    path("instances.csv", InstanceDownloadView.as_view()),
    path("instances/<str:instance_key>/current-variables", CurrentVariablesView.as_view()),
    path("process-pauses", ProcessPausesView.as_view()),
    path("processes/<str:process_id>/performance.csv", PerformanceDownloadView.as_view()),
    path("metrics", MetricsView.as_view(), name="cluster-metrics"),
    path("reruns", RerunView.as_view()),
    path("resources/<str:resource_key>/promotion", PromotionView.as_view()),
    path("task-colleagues", TaskColleaguesView.as_view()),
    path("task-mails", TaskMailsView.as_view()),
    *(
        path(pattern.replace("{", "<str:").replace("}", ">"), make_proxy(pattern).as_view())
        for pattern in dict.fromkeys(route.path for route in ROUTES.values())
    ),
]
