"""Which page of the manual explains which page of the console."""

from __future__ import annotations

from django.urls import reverse

from console.manual.pages import INDEX

# For people who cannot sign in.
ACCOUNT_PAGE = "docs/run/account.md"
WITHOUT_LOGIN_PAGE = "docs/build/camunda7-rest.md#clients-without-a-setting-for-a-login"
# A page of the manual, and how the URL names that it explains begin. The longest beginning wins.
TOPICS = {
    "docs/admin/former-engines.md": ("cluster_stop-former", "cluster_delete-former", "cluster_start-on-new"),
    "docs/billing/budgets.md": ("budget", "cluster_suspension"),
    "docs/billing/invoices.md": ("invoice", "billing_details"),
    "docs/billing/invoices.md#paying-invoices": ("billing_pay", "billing_card"),
    "docs/billing/prices.md#plans-terms-and-cards": ("plan",),
    "docs/billing/prices.md": ("billing_prices",),
    "docs/billing/usage.md": ("usage",),
    "docs/build/job-types.md": ("view_credential_job_types",),
    "docs/build/clients.md": ("cluster_connect", "cluster_revoke", "credential", "secret"),
    "docs/build/encrypted-variables.md": ("view_decoder",),
    "docs/build/documents.md": ("view_documents",),
    "docs/build/business-ids.md": ("view_engine_settings",),
    "docs/build/flow-control.md": ("view_job_limit",),
    "docs/build/cluster-variables.md": ("view_cluster_variables", "view_cluster_variable"),
    "docs/build/camunda7-time-zone.md": ("view_time_zone",),
    "docs/build/limits.md": ("view_limits", "view_pause", "view_resume", "view_cancel", "view_delete_messages"),
    "docs/run/change-log.md": ("view_changes", "view_change"),
    "docs/integrate/connectors.md": ("view_connector",),
    "docs/integrate/agents.md#switching-agents-on": ("view_connectors_agents",),
    "docs/integrate/events.md": ("view_received_events",),
    "docs/integrate/exports.md": ("view_export",),
    "docs/integrate/events.md#sender-keys": ("view_sender_key",),
    "docs/integrate/kafka.md": ("view_source",),
    "docs/run/alerts.md": ("view_alert", "view_webhook", "view_delivery"),
    "docs/run/slow-cluster.md": ("view_load",),
    "docs/run/api.md": ("api_",),
    "docs/run/automation.md": ("device", "login", "webhook", "credential_rule", "api_credential_rule"),
    "docs/run/backups.md": ("backup", "cluster_back", "cluster_schedule"),
    "docs/run/backups.md#point-in-time-recovery": ("archive", "cluster_archive", "point_in_time", "time_restore"),
    "docs/run/changing-a-cluster.md": ("cluster", "operation"),
    "docs/run/growth.md": ("cluster_expand-disk", "cluster_growth"),
    "docs/run/closing.md": ("organization_close", "account_close", "account_export", "closure", "view_download"),
    "docs/run/monitors.md#comparing-a-monitor-with-a-model": ("view_monitor_comparison", "view_monitor_model"),
    "docs/run/console.md": ("clusters", "find", "notifications"),
    "docs/run/erasure.md": ("view_retention", "view_erasure"),
    "docs/run/changing-a-cluster.md#maintenance-windows": ("cluster_maintenance", "maintenance"),
    "docs/build/camunda7.md#check-your-models": ("view_deploy_report",),
    "docs/build/camunda7.md#check-your-calls": ("view_deploy_calls",),
    "docs/run/models.md#deploying": ("view_deploy", "view_form", "view_resource", "view_process_versions"),
    "docs/run/models.md#editing": ("view_editor", "view_draft"),
    "docs/run/models.md#starting-and-stepping-through": (
        "view_start",
        "view_rerun",
        "view_publish",
        "view_step_action",
        "view_sample",
    ),
    "docs/run/trying-models.md": ("view_replay",),
    "docs/run/performance.md": ("view_performance",),
    "docs/run/monitors.md": ("view_monitor",),
    "docs/run/sign-in.md": ("company_",),
    "docs/run/people.md": ("departure",),
    "docs/run/sign-in.md#unconfirmed-accounts": ("unconfirmed_account",),
    "docs/run/roles.md": ("member", "invitation", "ownership", "organization", "sign_in_policy"),
    "docs/run/roles.md#the-audit-trail": ("audit",),
    "docs/run/sign-in.md#members-from-your-directory-scim": ("scim",),
    "docs/run/sleep.md": ("cluster_sleep_when_unused",),
    "docs/run/tasks.md": ("form_", "group"),
    "docs/run/working-on-tasks.md": ("view_task", "tasks"),
    "docs/run/view.md": ("view_",),
    "docs/run/view.md#decisions": ("view_decision",),
    "docs/run/view.md#what-is-stuck": ("view_attention", "view_problem", "view_process_problems"),
    "docs/start/tutorial.md": ("cluster_new", "organization_new"),
}


def help_url(url_name: str) -> str:
    """Return the address of the page that explains a console page, or of the index."""
    matches = [(len(start), page) for page, starts in TOPICS.items() for start in starts if url_name.startswith(start)]
    return manual_url(max(matches, default=(0, INDEX))[1])


def manual_url(target: str) -> str:
    """Return the console's address for a page of the manual, whose name may end in an anchor."""
    name, mark, anchor = target.partition("#")
    return reverse("console:manual", args=[name]) + mark + anchor
