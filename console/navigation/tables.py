"""Which pages the tabs of a cluster, an organization and an account have."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from django.conf import settings
from django.http import HttpRequest

from provisioning.domain.enums import OperationKind
from provisioning.policy import Change
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class NavPage:
    """A link in a tab's second row. Pages of one `section` share a menu there.

    It is current for URL names that begin with its own, or with one of `also`. The longest beginning wins, and then
    the `query`. The finder shows it as `finder` or by its title, and also knows it by its `keywords`.
    """

    title: str
    url_name: str
    needs: Permission | Change | Callable[[HttpRequest], bool] | None = None
    also: tuple[str, ...] = ()
    query: tuple[str, str] | None = None
    section: str = ""
    finder: str = ""
    keywords: str = ""
    is_allauth: bool = False


@dataclass(frozen=True, slots=True)
class NavTab:
    """A tab, which opens the first page that the reader may see. `count` is a key of `workflows.counts.COUNTS`.

    The finder knows each of its pages by the tab's title and `keywords`.
    """

    title: str
    pages: tuple[NavPage, ...]
    count: str = ""
    keywords: str = ""
    opens_last_process: bool = False


def _has_password(request: HttpRequest) -> bool:
    oidc = settings.SIGN_IN.oidc
    return getattr(request.user, "is_staff", False) or oidc is None or not oidc.is_only


def _has_second_factors(_request: HttpRequest) -> bool:
    return bool(settings.MFA_SUPPORTED_TYPES)


_READ, _CLUSTERS, _BILLING = Permission.WORKFLOWS_READ, Permission.CLUSTERS_READ, Permission.BILLING_READ
_CONNECT, _INTEGRATIONS, _SIZE = "Connect and credentials", "Integrations", "Size and release"

_PROCESSES = (
    NavPage("Overview", "cluster", _CLUSTERS),
    NavPage(
        "All processes",
        "view_processes",
        _READ,
        also=("view_process", "view_performance", "view_sample", "view_pause", "view_resume", "view_cancel"),
        finder="Processes",
        keywords="models bpmn performance duration bottleneck",
    ),
    NavPage(
        "All instances",
        "view_instances",
        _READ,
        also=("view_instance", "view_start", "view_rerun", "view_step", "view_repair_new", "view_decoder"),
        finder="Instances",
    ),
    NavPage("Decisions", "view_decisions", _READ, also=("view_decision",), section="Decisions", keywords="models dmn"),
    NavPage(
        "Decision results",
        "view_decision_results",
        _READ,
        also=("view_decision_result",),
        section="Decisions",
        keywords="instances",
    ),
    NavPage("Forms", "view_forms", _READ, also=("view_form",), keywords="models"),
    NavPage(
        "Drafts", "view_drafts", _READ, also=("view_draft", "view_editor"), keywords="models editor modeler modeller"
    ),
    NavPage("Monitors", "view_monitors", _READ, also=("view_monitor",)),
)
_PROBLEMS = (
    NavPage(
        "Open",
        "view_attention",
        _READ,
        also=("view_problem", "view_release_timers", "view_release_backlogs"),
        finder="Problems",
        keywords="attention incident incidents stalls stuck",
    ),
    NavPage("Alert history", "view_alert_history", _READ, keywords="alerts"),
)
_TASKS = (
    NavPage("Mine", "view_tasks", Permission.TASKS_WORK, also=("view_task",), finder="Tasks"),
    *(
        NavPage(
            title,
            "view_tasks",
            Permission.TASKS_WORK,
            also=("view_task",),
            query=("list", name),
            finder=f"{title} tasks",
        )
        for name, title in (("groups", "My groups’"), ("unassigned", "Unassigned"), ("all", "All"), ("done", "Done"))
    ),
)
_CLUSTER_ACTIVITY = (
    NavPage(
        "Change log",
        "view_changes",
        _READ,
        also=("view_change",),
        section="Changes",
        keywords="models changes undo revert rollback",
    ),
    NavPage(
        "Deployments",
        "view_deployments",
        _READ,
        also=("view_deploy", "view_replay", "view_resource"),
        section="Changes",
        keywords="models upload versions migration report",
    ),
    NavPage(
        "Batch operations",
        "view_repairs",
        _READ,
        also=("view_repair",),
        section="Changes",
        keywords="problems repair repairs",
    ),
    NavPage("Operations", "cluster_operations", _CLUSTERS, section="Changes", keywords="manage"),
    NavPage(
        "Jobs and workers",
        "view_jobs",
        _READ,
        also=("view_job",),
        section="Waiting",
        keywords="instances rate limit concurrency",
    ),
    NavPage("Timers", "view_timers", _READ, section="Waiting", keywords="instances"),
    NavPage("Subscriptions", "view_subscriptions", _READ, section="Waiting", keywords="instances signals"),
    NavPage(
        "Messages",
        "view_messages",
        _READ,
        also=("view_delete_messages", "view_publish"),
        section="Received",
        keywords="instances",
    ),
    NavPage("Received events", "view_received_events", _READ, section="Received", keywords="monitors"),
    NavPage("Speed and load", "view_load", _READ, keywords="manage slow bottleneck latency cpu"),
)
_CLUSTER_SETTINGS = (
    NavPage(
        "Settings",
        "cluster_settings",
        OperationKind.UPDATE,
        also=("cluster_maintenance", "maintenance", "cluster_sleep", "cluster_suspension"),
        section="General",
        keywords="maintenance rename",
    ),
    NavPage("Engine settings", "view_engine_settings", _READ, section="General", keywords="unique business ids"),
    NavPage("Retention and erasure", "view_retention", _READ, also=("view_erasure",), section="General"),
    NavPage(
        _SIZE,
        "cluster_size",
        _CLUSTERS,
        also=(
            "cluster_resize",
            "cluster_expand-disk",
            "cluster_growth",
            "cluster_upgrade",
            "cluster_downgrade",
            "cluster_move",
        ),
        section=_SIZE,
        keywords="resize upgrade region expand disk automatic growth autoscaling",
    ),
    NavPage("Memory and limits", "view_limits", _READ, also=("view_documents",), section=_SIZE),
    NavPage("Connect", "cluster_connect", _CLUSTERS, section=_CONNECT),
    NavPage(
        "Credentials",
        "credentials",
        Permission.CREDENTIALS_READ,
        also=("credential", "secret", "view_credential"),
        section=_CONNECT,
    ),
    NavPage("Sender keys", "view_sender_keys", _READ, also=("view_sender_key",), section=_CONNECT),
    NavPage(
        "Kafka sources", "view_sources", _READ, also=("view_source",), section=_INTEGRATIONS, keywords="integrations"
    ),
    NavPage(
        "Exports", "view_exports", _READ, also=("view_export",), section=_INTEGRATIONS, keywords="search events traces"
    ),
    NavPage(
        "Alert channels",
        "view_alerts",
        _READ,
        also=("view_alert", "view_webhook", "view_delivery"),
        section=_INTEGRATIONS,
        keywords="alerts mails webhook webhooks slack teams pagerduty",
    ),
    NavPage("Connectors and secrets", "view_connectors", _READ, also=("view_connector",), section=_INTEGRATIONS),
    NavPage(
        "Cluster variables",
        "view_cluster_variables",
        Permission.VARIABLES_READ,
        also=("view_cluster_variable",),
        keywords="models",
    ),
    NavPage("Time zone", "view_time_zone", _READ, keywords="camunda 7 timezone cron timers summer daylight saving"),
    NavPage(
        "Backups",
        "cluster_backups",
        _CLUSTERS,
        also=("backup", "cluster_schedule", "cluster_archive", "point_in_time", "time_restore"),
    ),
)
CLUSTER_TABS = (
    NavTab("Processes", _PROCESSES, opens_last_process=True),
    NavTab("Problems", _PROBLEMS, count="problems"),
    NavTab("Tasks", _TASKS, count="tasks"),
    NavTab("Activity", _CLUSTER_ACTIVITY),
    NavTab("Settings", _CLUSTER_SETTINGS, keywords="manage"),
)

_FLEET = (
    NavPage("Clusters", "clusters", _CLUSTERS, also=("cluster",)),
    NavPage("Backups", "backups", _CLUSTERS, also=("backup", "point_in_time")),
)
_MONEY = (
    NavPage("Usage", "usage", _BILLING, keywords="cost costs"),
    NavPage("Invoices", "invoices", _BILLING, also=("invoice",)),
    NavPage("Budget", "budget", _BILLING),
    NavPage("Plan", "plan", Permission.ORGANIZATION_READ, keywords="settings limits terms subscription"),
    NavPage("Prices", "billing_prices", _BILLING, keywords="coupon coupons"),
    NavPage("Billing details", "billing_details", _BILLING, section="Details and payment", keywords="vat"),
    NavPage("Payment", "billing_payment", _BILLING, also=("billing_",), section="Details and payment"),
)
_ACCESS = (
    NavPage("Members", "members", Permission.MEMBERS_READ, also=("member", "ownership", "invitation_", "departure")),
    NavPage("Groups", "groups", Permission.MEMBERS_READ, also=("group",)),
    NavPage("API credentials", "api_credentials", Permission.CREDENTIALS_READ, also=("api_",)),
    NavPage("Logins", "logins", Permission.MEMBERS_READ, also=("login_", "device"), keywords="cli device"),
    NavPage("Sign-in policy", "sign_in_policy", Permission.MEMBERS_READ),
    NavPage(
        "Company sign-in",
        "company_sign_in",
        Permission.ORGANIZATION_UPDATE,
        also=("company_",),
        keywords="sso saml oidc domain domains",
    ),
    NavPage("SCIM", "scim", Permission.SIGN_IN_WRITE, also=("scim_",), keywords="directory"),
)
_ACTIVITY = (
    NavPage("Audit", "audit", Permission.AUDIT_READ),
    NavPage("Operations", "operations", _CLUSTERS, also=("operation",)),
)
_SETTINGS = (
    NavPage("Settings", "organization", Permission.ORGANIZATION_READ, keywords="support"),
    NavPage("Webhooks", "webhooks", Permission.WEBHOOKS_READ, also=("webhook",), keywords="activity"),
)
ORGANIZATION_TABS = (
    NavTab("Clusters", _FLEET),
    NavTab("Billing", _MONEY),
    NavTab("Access", _ACCESS),
    NavTab("Activity", _ACTIVITY),
    NavTab("Settings", _SETTINGS),
)

_SECURITY = (
    NavPage(
        "Change password", "account_change_password", _has_password, also=("account_set_password",), is_allauth=True
    ),
    NavPage(
        "Second factor",
        "mfa_index",
        _has_second_factors,
        also=("mfa_", "operator_second_factor"),
        keywords="mfa 2fa totp two-factor authenticator passkey passkeys",
        is_allauth=True,
    ),
    NavPage("Sessions", "usersessions_list", is_allauth=True),
)
ACCOUNT_TABS = (
    NavTab("Profile", (NavPage("E-mail addresses", "account_email", keywords="email", is_allauth=True),)),
    NavTab("Security", _SECURITY),
    NavTab("Notifications", (NavPage("Notifications", "notifications", Permission.ORGANIZATION_READ),)),
    NavTab("Your data", (NavPage("Export or close", "account_close", also=("account_export",), keywords="delete"),)),
)
