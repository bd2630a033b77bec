"""Console URLs."""

from __future__ import annotations

from django.urls import path

from console.billing import urls as billing
from console.manual.views import manual
from console.monitors import urls as monitors
from console.notifications import views as notifications
from console.views import account, audit, closing, credentials, finder, mailbox, organization, trust_rules, webhooks
from console.views.access import (
    access_review,
    departures,
    groups,
    identity_provider,
    limits,
    logins,
    scim,
    support_access,
    unconfirmed_accounts,
)
from console.views.cluster import (
    archives,
    backups,
    changes,
    clusters,
    connect,
    creation,
    maintenance,
    operations,
    sleep,
    suspension_schedules,
)
from console.workflows import model_forms
from console.workflows import urls as workflows
from console.workflows.tasks.task_lists import task_home

app_name = "console"

_CLUSTER = "clusters/<uuid:cluster_id>"
_CREDENTIALS = f"{_CLUSTER}/credentials"
_CREDENTIAL = "<uuid:credential_id>"
_BACKUP = "backups/<uuid:backup_id>"

urlpatterns = [
    path("", account.home, name="home"),
    path("organizations/new", account.organization_new, name="organization_new"),
    path("organizations/switch", account.organization_switch, name="organization_switch"),
    path("invitations/<str:token>", account.invitation, name="invitation"),
    path("invitations/<str:token>/accept", account.invitation_accept, name="invitation_accept"),
    path("accounts/sessions/end", account.session_end, name="session_end"),
    path("mailbox", mailbox.mailbox, name="mailbox"),
    path("manual/<path:name>", manual, name="manual"),
    path("forms/frame", model_forms.frame, name="form_frame"),
    path("forms/session", model_forms.session, name="form_session"),
    path("find", finder.find, name="find"),
    path("notifications", notifications.notification_list, name="notifications"),
    path("notifications/read", notifications.notifications_read, name="notifications_read"),
    path("clusters", clusters.cluster_list, name="clusters"),
    path("clusters/new", creation.cluster_new, name="cluster_new"),
    path("clusters/new/plan", creation.cluster_preview, name="cluster_preview"),
    path(_CLUSTER, clusters.cluster_page, name="cluster"),
    path(f"{_CLUSTER}/live", clusters.cluster_live, name="cluster_live"),
    path("cluster-costs", clusters.costs, name="cluster_costs"),
    path(f"{_CLUSTER}/nodes", clusters.cluster_nodes, name="cluster_nodes"),
    path(f"{_CLUSTER}/size", clusters.cluster_size, name="cluster_size"),
    path(f"{_CLUSTER}/operations", operations.operation_list, name="cluster_operations"),
    path(f"{_CLUSTER}/settings", clusters.cluster_settings, name="cluster_settings"),
    path(f"{_CLUSTER}/maintenance", maintenance.overview, name="cluster_maintenance"),
    path(f"{_CLUSTER}/maintenance/reset", maintenance.reset, name="cluster_maintenance_reset"),
    path(f"{_CLUSTER}/maintenance/<uuid:maintenance_id>/apply", maintenance.apply, name="maintenance_apply"),
    path(f"{_CLUSTER}/maintenance/<uuid:maintenance_id>/postpone", maintenance.postpone, name="maintenance_postpone"),
    path(f"{_CLUSTER}/sleep", sleep.when_unused, name="cluster_sleep_when_unused"),
    # The address is that of the REST API, whose names are fixed.
    path(f"{_CLUSTER}/sleep-calendar", suspension_schedules.schedule, name="cluster_suspension_schedule"),
    path(
        f"{_CLUSTER}/sleep-calendar/remove",
        suspension_schedules.schedule_remove,
        name="cluster_suspension_schedule_remove",
    ),
    path(f"{_CLUSTER}/delete", clusters.cluster_delete, name="cluster_delete"),
    path(f"{_CLUSTER}/connect", connect.connect, name="cluster_connect"),
    path(f"{_CLUSTER}/connect/live", connect.connect_live, name="cluster_connect_live"),
    *(
        path(f"{_CLUSTER}/{name}", changes.cluster_change, {"change_name": name}, name=f"cluster_{name}")
        for name in changes.CHANGES
    ),
    *(
        path(f"{_CLUSTER}/{name}", changes.cluster_choice, {"choice_name": name}, name=f"cluster_{name}")
        for name in changes.CHOICES
    ),
    *(
        path(
            f"{_CLUSTER}/{name}/plan",
            changes.cluster_choice_preview,
            {"choice_name": name},
            name=f"cluster_{name}_preview",
        )
        for name in changes.CHOICES
    ),
    *workflows.urlpatterns,
    *monitors.urlpatterns,
    path(f"{_CLUSTER}/backups", backups.cluster_backups, name="cluster_backups"),
    path(f"{_CLUSTER}/backups/now", backups.cluster_back_up, name="cluster_back_up"),
    path(f"{_CLUSTER}/backups/schedule", backups.cluster_schedule, name="cluster_schedule"),
    path(f"{_CLUSTER}/archive/range", archives.archive_range, name="archive_range"),
    path(f"{_CLUSTER}/point-in-time", archives.point_in_time, name="point_in_time"),
    path(f"{_CLUSTER}/point-in-time/restore", archives.restore_to_time, name="time_restore"),
    path(_CREDENTIALS, credentials.credential_list, name="credentials"),
    path(f"{_CREDENTIALS}/{_CREDENTIAL}", credentials.credential, name="credential"),
    path(f"{_CREDENTIALS}/{_CREDENTIAL}/secrets", credentials.secret_add, name="secret_add"),
    path(
        f"{_CREDENTIALS}/{_CREDENTIAL}/secrets/<uuid:secret_id>/revoke", credentials.secret_revoke, name="secret_revoke"
    ),
    path(f"{_CREDENTIALS}/{_CREDENTIAL}/disable", credentials.credential_disable, name="credential_disable"),
    path(f"{_CREDENTIALS}/{_CREDENTIAL}/revoke", credentials.credential_revoke, name="credential_revoke"),
    path("api-credentials", credentials.credential_list, name="api_credentials"),
    path(f"api-credentials/{_CREDENTIAL}", credentials.credential, name="api_credential"),
    path(f"api-credentials/{_CREDENTIAL}/secrets", credentials.secret_add, name="api_secret_add"),
    path(
        f"api-credentials/{_CREDENTIAL}/secrets/<uuid:secret_id>/revoke",
        credentials.secret_revoke,
        name="api_secret_revoke",
    ),
    path(f"api-credentials/{_CREDENTIAL}/disable", credentials.credential_disable, name="api_credential_disable"),
    path(f"api-credentials/{_CREDENTIAL}/revoke", credentials.credential_revoke, name="api_credential_revoke"),
    path("backups", backups.backup_list, name="backups"),
    path(_BACKUP, backups.backup_page, name="backup"),
    path(f"{_BACKUP}/live", backups.backup_live, name="backup_live"),
    path(f"{_BACKUP}/drill", backups.backup_drill, name="backup_drill"),
    path(f"{_BACKUP}/restore", backups.backup_restore, name="backup_restore"),
    path(f"{_BACKUP}/delete", backups.backup_delete, name="backup_delete"),
    path("operations", operations.operation_list, name="operations"),
    path("operations/<uuid:operation_id>", operations.operation_page, name="operation"),
    path("operations/<uuid:operation_id>/live", operations.operation_live, name="operation_live"),
    path("operations/<uuid:operation_id>/retry", operations.operation_retry, name="operation_retry"),
    path("operations/<uuid:operation_id>/cancel", operations.operation_cancel, name="operation_cancel"),
    path("operations/<uuid:operation_id>/force", operations.operation_force, name="operation_force"),
    *billing.urlpatterns,
    *logins.urlpatterns,
    *trust_rules.urlpatterns,
    *webhooks.urlpatterns,
    path("organization", organization.organization, name="organization"),
    path("organization/support-access", support_access.grant, name="organization_support"),
    path("organization/support-access/revoke", support_access.revoke, name="organization_support_revoke"),
    *closing.routes("organization", "organization"),
    *closing.routes("accounts", "account"),
    path("closures/<uuid:closure_id>", closing.report, name="closure"),
    path("members", organization.members, name="members"),
    path("members/<uuid:membership_id>/role", organization.member_role, name="member_role"),
    path("members/<uuid:membership_id>/remove", organization.member_remove, name="member_remove"),
    path("members/<uuid:membership_id>/transfer", organization.ownership_transfer, name="ownership_transfer"),
    path("member-invitations/<uuid:invitation_id>/resend", organization.invitation_resend, name="invitation_resend"),
    path("member-invitations/<uuid:invitation_id>/revoke", organization.invitation_revoke, name="invitation_revoke"),
    path("members/<uuid:membership_id>/limits", limits.member_limits, name="member_limits"),
    path("member-invitations/<uuid:invitation_id>/limits", limits.invitation_limits, name="invitation_limits"),
    path(f"api-credentials/{_CREDENTIAL}/limits", limits.credential_limits, name="api_credential_limits"),
    path("groups/<uuid:group_id>/limits", limits.group_limits, name="group_limits"),
    path("members/<uuid:membership_id>/name", access_review.member_name, name="member_name"),
    path("sign-in-policy", access_review.sign_in_policy, name="sign_in_policy"),
    path("members/<uuid:membership_id>/account", unconfirmed_accounts.review, name="unconfirmed_account"),
    path(
        "members/<uuid:membership_id>/confirm-account", unconfirmed_accounts.confirm, name="unconfirmed_account_confirm"
    ),
    path(
        "members/<uuid:membership_id>/replace-account", unconfirmed_accounts.replace, name="unconfirmed_account_replace"
    ),
    path("scim-tokens", scim.overview, name="scim"),
    path("scim-tokens/<uuid:scim_token_id>", scim.token, name="scim_token"),
    path("scim-tokens/<uuid:scim_token_id>/revoke", scim.token_revoke, name="scim_token_revoke"),
    path("departures", departures.departure_list, name="departures"),
    path("departures/<uuid:departure_id>", departures.departure_page, name="departure"),
    path("groups", groups.group_list, name="groups"),
    path("groups/<uuid:group_id>", groups.group_page, name="group"),
    path("groups/<uuid:group_id>/role", groups.group_role, name="group_role"),
    path("groups/<uuid:group_id>/members", groups.group_members, name="group_members"),
    path("groups/<uuid:group_id>/delete", groups.group_delete, name="group_delete"),
    *identity_provider.urlpatterns,
    path("tasks", task_home, name="tasks"),
    path("audit", audit.audit, name="audit"),
    path("audit-events.csv", audit.audit_csv, name="audit_csv"),
]
