"""Settings, read only from the environment. The demo, the tests and production all use this file."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from common.key_lists import split_keys
from config.connections.broker import read_broker_url
from config.connections.database import read_database_url
from config.connections.mail import read_mail_url
from config.connections.proxy import read_proxy
from config.connections.stores import read_region_stores
from config.env import Environment
from config.sign_in import read_sign_in_settings
from provisioning.domain.enums import (
    ConditionStatus,
    ConditionType,
    OperationKind,
    OperationState,
    Phase,
    Stage,
    StepKind,
    StepState,
)
from provisioning.domain.notices import NoticeKind
from provisioning.domain.spec import Lifecycle
from provisioning.domain.verdicts import Verdict
from tenants.actor import PrincipalKind
from tenants.cluster_scopes import KNOWN_SCOPES
from tenants.roles import Role

env = Environment(os.environ)

# --- Secrets ---------------------------------------------------------------------------------------------------------
SECRET_KEY, *SECRET_KEY_FALLBACKS = split_keys(env.text("SECRET_KEY"))
# Fernet keys for the stored token-signing keys and the engines' encryption keys. The first encrypts, and all decrypt.
MASTER_KEYS = env.fernet_keys("MASTER_KEYS")
# The HMAC key for stored credential secrets, or a list of them.
CREDENTIAL_PEPPER = env.text("CREDENTIAL_PEPPER")

# --- Public addresses ------------------------------------------------------------------------------------------------
PUBLIC_URL = env.web_address("PUBLIC_URL")
API_URL = env.web_address("API_URL")
# Previous API URLs. Engines still accept tokens that were issued there.
FORMER_API_URLS = env.web_addresses("FORMER_API_URLS")
TOKEN_URL = f"{API_URL}/oauth/token"
API_AUDIENCE = API_URL
_is_https = PUBLIC_URL.startswith("https://")
ALLOWED_HOSTS = [host.strip() for host in env.text("ALLOWED_HOSTS").split(",")]
TRUSTED_PROXIES = env.networks("TRUSTED_PROXIES")
OUTBOUND_PROXY = read_proxy(env)
OUTBOUND_PRIVATE_NETWORKS = env.networks("OUTBOUND_PRIVATE_NETWORKS")
CSRF_TRUSTED_ORIGINS = sorted({PUBLIC_URL, API_URL})
SESSION_COOKIE_SECURE = CSRF_COOKIE_SECURE = _is_https
SESSION_ENGINE = "tenants.auth.session_store"
SESSION_COOKIE_HTTPONLY = True
SECURE_CONTENT_TYPE_NOSNIFF = True
SECURE_REFERRER_POLICY = "same-origin"
SECURE_HSTS_SECONDS = 31536000 if _is_https else 0
X_FRAME_OPTIONS = "DENY"
CSRF_FAILURE_VIEW = "config.web.problems.on_csrf_failure"
APPEND_SLASH = False

# --- Database --------------------------------------------------------------------------------------------------------
DATABASES = {"default": read_database_url(env.text("DATABASE_URL"))}
# The folder of pg_dump and pg_restore, if they are not on the PATH.
POSTGRES_BIN = Path(folder) if (folder := env.text("POSTGRES_BIN", "")) else None
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"

# --- Celery: notifications only, the database is the queue -----------------------------------------------------------
_broker = read_broker_url(env.text("BROKER_URL"))
CELERY_BROKER_URL = _broker.url
CELERY_BROKER_USE_SSL = _broker.tls
CELERY_BROKER_TRANSPORT_OPTIONS = _broker.transport_options
CELERY_TASK_IGNORE_RESULT = True
CELERY_TASK_SERIALIZER = "json"
CELERY_ACCEPT_CONTENT = ["json"]
CELERY_BROKER_CONNECTION_RETRY_ON_STARTUP = True
# Wait for Redis indefinitely. By default a worker would exit after 47 minutes.
CELERY_BROKER_CONNECTION_MAX_RETRIES = None
CELERY_WORKER_PREFETCH_MULTIPLIER = 1
CELERY_WORKER_HIJACK_ROOT_LOGGER = False
CELERY_TASK_DEFAULT_QUEUE = "flowplane"

# --- Applications ----------------------------------------------------------------------------------------------------
INSTALLED_APPS = [
    "django.contrib.auth",
    "django.contrib.contenttypes",
    "django.contrib.sessions",
    "django.contrib.messages",
    "django.contrib.staticfiles",
    "django.contrib.postgres",
    "console",  # before the admin and allauth: its templates override theirs
    "config.web.admin.OperatorAdminConfig",
    "allauth",
    "allauth.account",
    "allauth.mfa",
    "allauth.socialaccount",
    "allauth.socialaccount.providers.openid_connect",
    "allauth.usersessions",
    "rest_framework",
    "drf_spectacular",
    "config",  # for its commands
    "tenants",
    "billing",
    "provisioning",
]
MIDDLEWARE = [
    "config.web.observability.RequestMiddleware",
    "config.web.proxies.TrustedProxyMiddleware",
    "django.middleware.security.SecurityMiddleware",
    "config.web.view_paths.ViewPathMiddleware",
    "console.assets.StaticFilesMiddleware",
    "console.status_page.StatusPageMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "config.monitoring.health.HostCheckMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "django.middleware.clickjacking.XFrameOptionsMiddleware",
    "allauth.account.middleware.AccountMiddleware",
    "tenants.auth.activity.SessionActivityMiddleware",
    "config.web.confinement.ConfinementMiddleware",
    "config.web.unconfirmed_accounts.UnconfirmedAccountMiddleware",
    "tenants.auth.second_factor.SecondFactorMiddleware",
    "tenants.typed_numbers.NumberLocaleMiddleware",
    "console.csp.ContentSecurityPolicyMiddleware",
    "config.web.problems.ProblemMiddleware",
]
ROOT_URLCONF = "config.urls"
WSGI_APPLICATION = "config.wsgi.application"
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
                "console.context.frame",
            ],
        },
    },
]
STATIC_URL = "/static/"
FRONTEND_DIR = Path(env.text("FRONTEND_DIR", str(Path(__file__).resolve().parent.parent)))
STATICFILES_DIRS = [
    ("recursive", FRONTEND_DIR / "node_modules/@fontsource-variable/recursive/files"),
    ("htmx", FRONTEND_DIR / "node_modules/htmx.org/dist"),
    ("form-js", FRONTEND_DIR / "node_modules/@bpmn-io/form-js/dist"),
    ("bpmn-js", FRONTEND_DIR / "node_modules/camunda-bpmn-js/dist"),
    ("dmn-js", FRONTEND_DIR / "node_modules/dmn-js/dist"),
]
# Pages embed their few icons. As static files, all 5,000 would be listed at every start.
ICONS_DIR = FRONTEND_DIR / "node_modules/@tabler/icons/icons/outline"
STORAGES = {"staticfiles": {"BACKEND": "console.assets.FingerprintedStorage"}}
WHITENOISE_USE_FINDERS = True
WHITENOISE_AUTOREFRESH = False

# --- Users -----------------------------------------------------------------------------------------------------------
SIGN_IN = read_sign_in_settings(env)
AUTH_USER_MODEL = "tenants.User"
AUTHENTICATION_BACKENDS = [
    "allauth.account.auth_backends.AuthenticationBackend",
    "tenants.auth.provider_sign_in.ConfinedBackend",
]
AUTH_PASSWORD_VALIDATORS = [
    {"NAME": "django.contrib.auth.password_validation.UserAttributeSimilarityValidator"},
    {"NAME": "django.contrib.auth.password_validation.MinimumLengthValidator", "OPTIONS": {"min_length": 10}},
    {"NAME": "django.contrib.auth.password_validation.CommonPasswordValidator"},
    {"NAME": "django.contrib.auth.password_validation.NumericPasswordValidator"},
]
LOGIN_URL = "account_login"
LOGIN_REDIRECT_URL = "/"
ACCOUNT_ADAPTER = "tenants.auth.accounts.AccountAdapter"
ACCOUNT_FORMS = {
    "signup": "console.forms.terms.TermsSignupForm",
    "add_email": "tenants.auth.forms.RestrictedAddEmailForm",
    "reset_password": "tenants.auth.forms.RestrictedResetPasswordForm",
}
ACCOUNT_PASSWORD_RESET_TOKEN_GENERATOR = "tenants.auth.reset_tokens.ResetTokenGenerator"  # noqa: S105
ACCOUNT_LOGIN_METHODS = {"email"}
ACCOUNT_SIGNUP_FIELDS = ["email*", "password1*"]
ACCOUNT_USER_MODEL_USERNAME_FIELD = None
ACCOUNT_EMAIL_VERIFICATION = "mandatory"
ACCOUNT_CONFIRM_EMAIL_ON_GET = False
ACCOUNT_EMAIL_CONFIRMATION_EXPIRE_DAYS = 3
# allauth does this only in the browser that signed up.
ACCOUNT_LOGIN_ON_EMAIL_CONFIRMATION = True
ACCOUNT_PREVENT_ENUMERATION = True
ACCOUNT_EMAIL_NOTIFICATIONS = True
# A mailed code would have to be stored in the queue of mails, which holds only ids.
ACCOUNT_REAUTHENTICATION_METHODS = ["password", "mfa"]
ACCOUNT_SESSION_REMEMBER = True
ACCOUNT_DEFAULT_HTTP_PROTOCOL = "https" if _is_https else "http"
SOCIALACCOUNT_ADAPTER = "tenants.auth.oidc.CompanyAccountAdapter"
SOCIALACCOUNT_PROVIDERS = {"openid_connect": {"provider_class": "tenants.auth.oidc_provider.CompanyProvider"}}
SOCIALACCOUNT_STORE_TOKENS = False
USERSESSIONS_TRACK_ACTIVITY = True
MFA_SUPPORTED_TYPES = ["totp", "recovery_codes", "webauthn"] if SIGN_IN.has_mfa else []
MFA_PASSKEY_LOGIN_ENABLED = bool(MFA_SUPPORTED_TYPES)
MFA_WEBAUTHN_ALLOW_INSECURE_ORIGIN = not _is_https

# --- Mail: smtp://, or a folder that the mailbox page shows ----------------------------------------------------------
_mail = read_mail_url(env.text("EMAIL_URL"))
MAILBOX_DIR = _mail if isinstance(_mail, Path) else None
_mailer: dict[str, object]
if isinstance(_mail, Path):
    _mailer = {"BACKEND": "django.core.mail.backends.filebased.EmailBackend", "OPTIONS": {"file_path": str(_mail)}}
else:
    _mailer = {
        "BACKEND": "config.connections.smtp.EmailBackend",
        "OPTIONS": {
            "host": _mail.host,
            "port": _mail.port,
            "username": _mail.user,
            "password": _mail.password,
            "use_ssl": _mail.encryption == "implicit",
            "use_tls": _mail.encryption == "starttls",
            "timeout": 10,
            "oauth": _mail.oauth,
        },
    }
MAILERS = {"default": _mailer}
DEFAULT_FROM_EMAIL = SERVER_EMAIL = env.text("EMAIL_FROM")

# --- REST API --------------------------------------------------------------------------------------------------------
# Requests per organization and web process in ten seconds. 0 means no limit.
API_REQUESTS = {"reads": env.number("API_READS", 600), "writes": env.number("API_WRITES", 200)}
# Per web process and minute: tokens for one secret, and failed token requests from one address.
API_REQUESTS |= {"tokens": env.number("TOKEN_REQUESTS", 1000), "token_failures": env.number("TOKEN_FAILURES", 30)}
# Neither cache is in Redis, which may be unavailable.
CACHES = {
    # Sign-in limits and used one-time codes are shared across processes.
    "default": {"BACKEND": "tenants.cache.SignInCache"},
    # Each process counts API requests for itself.
    "requests": {
        "BACKEND": "django.core.cache.backends.locmem.LocMemCache",
        "LOCATION": "requests",
        "OPTIONS": {"MAX_ENTRIES": 10_000},
    },
}
REST_FRAMEWORK = {
    "DEFAULT_AUTHENTICATION_CLASSES": [
        "tenants.auth.BearerAuthentication",
        "tenants.auth.ConsoleSessionAuthentication",
    ],
    "DEFAULT_PERMISSION_CLASSES": ["tenants.auth.IsAuthenticatedActor"],
    "DEFAULT_THROTTLE_CLASSES": ["tenants.api.throttling.ReadThrottle", "tenants.api.throttling.WriteThrottle"],
    "DEFAULT_RENDERER_CLASSES": ["rest_framework.renderers.JSONRenderer"],
    "DEFAULT_PARSER_CLASSES": ["config.web.parsers.BoundedJSONParser", "config.web.parsers.MergePatchParser"],
    "DEFAULT_SCHEMA_CLASS": "drf_spectacular.openapi.AutoSchema",
    "EXCEPTION_HANDLER": "config.web.problems.handle",
    "UNAUTHENTICATED_USER": None,
}
SPECTACULAR_SETTINGS = {
    "TITLE": "Flowplane",
    "DESCRIPTION": (
        "Workflow engines as a service: organizations, clusters, credentials and operations.\n\n"
        "A change to the engine of a cluster whose `is_managed` is false gets 409 with the code `unmanaged`."
    ),
    "VERSION": "1",
    # With a second media type, generators would change the signatures of their clients.
    "PARSER_WHITELIST": ["config.web.parsers.BoundedJSONParser"],
    "SERVE_INCLUDE_SCHEMA": False,
    "SCHEMA_PATH_PREFIX": "/api/v1",
    "SERVE_PERMISSIONS": ["rest_framework.permissions.AllowAny"],
    "SERVE_AUTHENTICATION": [],
    "PREPROCESSING_HOOKS": ["config.web.openapi.only_our_api"],
    "POSTPROCESSING_HOOKS": [
        "drf_spectacular.hooks.postprocess_schema_enums",
        "config.web.openapi.describe_problems",
        "config.web.openapi_clients.suit_generators",
    ],
    "ENUM_NAME_OVERRIDES": {
        "StageEnum": [stage.value for stage in Stage],
        "ClusterScopeEnum": sorted(map(str, KNOWN_SCOPES)),
        "OperationKindEnum": [kind.value for kind in OperationKind],
        "OperationStateEnum": [state.value for state in OperationState],
        "StepKindEnum": [kind.value for kind in StepKind],
        "StepStateEnum": [state.value for state in StepState],
        "LifecycleEnum": [member.value for member in Lifecycle],
        "NoticeKindEnum": [member.value for member in NoticeKind],
        "WebhookKindEnum": ["webhook", "slack", "teams", "pagerduty"],
        "PhaseEnum": [member.value for member in Phase],
        "TruthEnum": [member.value for member in ConditionStatus],
        "ConditionTypeEnum": [member.value for member in ConditionType],
        "PrincipalKindEnum": [member.value for member in PrincipalKind],
        "VerdictEnum": [member.value for member in Verdict],
        "GrantableRoleEnum": [role.value for role in Role if role is not Role.OWNER],
        "RoleEnum": [role.value for role in Role],
    },
}
DATA_UPLOAD_MAX_MEMORY_SIZE = 1_000_000
FILE_UPLOAD_MAX_MEMORY_SIZE = 16 * 1024 * 1024  # all that the web server accepts, so that each page can name its limit
# Uploads are workflow state. Django drops a file that is too large for memory, instead of writing it to disk.
FILE_UPLOAD_HANDLERS = ["django.core.files.uploadhandler.MemoryFileUploadHandler"]

# --- Engines ---------------------------------------------------------------------------------------------------------
HOME_DIR = Path(env.text("HOME"))
# Earlier releases needed these for the engine that they ran.
SETTINGS_WITHOUT_EFFECT = env.accept_without_effect("OFFERING", "CAMUNDA_LICENSE_KEY", "JAVA_HOME", "EDGE_REST_PORT")
SETTINGS_WITHOUT_EFFECT += () if isinstance(_mail, Path) else _mail.ignored
# The local region's engine releases: folders, separated by commas, whose names start with the release's version.
# A bare name is relative to the cache's engine folder, where `make engine-release` installs them.
_RELEASES_DIR = Path(env.text("CACHE")) / "engine"
ENGINE_RELEASES = {
    folder.name.partition("-")[0]: _RELEASES_DIR / folder / "flowplane-engine"
    for folder in (Path(name.strip()) for name in env.text("ENGINE_RELEASES", "").split(",") if name.strip())
}
CA_CERT_FILE = Path(env.text("CA_CERT_FILE"))
CA_KEY_FILE = Path(env.text("CA_KEY_FILE"))
ENGINE_USER = env.text("ENGINE_USER", "")
ENGINE_PORTS = env.port_range("ENGINE_PORTS", "26500-26999")
ENGINE_PRIVATE_NETWORKS = env.networks("ENGINE_PRIVATE_NETWORKS")
ENGINE_LOG_SERVER_PROGRAM = env.program("ENGINE_LOG_SERVER_PROGRAM")
ENGINE_MEMORY_MIB = env.optional_number("ENGINE_MEMORY_MB")
ENGINE_DISK_SHARE_PERCENT = env.number("ENGINE_DISK_SHARE_PERCENT", 50)
ENGINE_SLEEPER_PERCENT = env.number("ENGINE_SLEEPER_PERCENT", 5)
# Each Kubernetes region has a kubeconfig and chart values, in files named after its slug. Without a kubeconfig folder,
# Flowplane runs inside the only such region and uses its pod's service account.
KUBECONFIG_DIR = Path(folder) if (folder := env.text("KUBECONFIG_DIR", "")) else None
DNS_KUBECONFIG = Path(file) if (file := env.text("DNS_KUBECONFIG", "")) else None
REGION_VALUES_DIR = Path(folder) if (folder := env.text("REGION_VALUES_DIR", "")) else None
CHART = Path(env.text("CHART", str(Path(__file__).resolve().parent.parent / "charts" / "engine-cluster")))
HELM = env.text("HELM", "helm")
# The former engine's image was the default, so it counts as unset, even from a registry mirror (config/checks).
_image = env.text("ENGINE_IMAGE", "")
FORMER_ENGINE_IMAGE = _image if f"/{_image}".endswith("/camunda/zeebe") else ""
ENGINE_IMAGE = "" if FORMER_ENGINE_IMAGE else _image
# The port on which a region's edge routes clients to engines.
EDGE_PORT = env.number("EDGE_PORT", 443)
# Where Flowplane itself reaches a region's edge, if not at the address that clients use.
INTERNAL_EDGES = env.addresses_by_region("INTERNAL_EDGES")
EDGE_HEALTH = env.addresses_by_region("EDGE_HEALTH")
EDGE_CHECK = env.flag("EDGE_CHECK", "off")
# The rate limit of one process for a region's API server. A burst may be twice as large.
REGION_REQUESTS_PER_SECOND = env.number("REGION_REQUESTS_PER_SECOND", 50)
# The optional S3 store for engine backups.
_has_identity = env.flag("BACKUP_S3_IDENTITY", "off") and not env.all_or_none(
    "BACKUP_S3_ACCESS_KEY", "BACKUP_S3_SECRET_KEY"
)
_store_key = () if _has_identity else ("BACKUP_S3_ACCESS_KEY", "BACKUP_S3_SECRET_KEY")
_store = env.all_or_none("BACKUP_S3_ENDPOINT", "BACKUP_S3_REGION", "BACKUP_S3_BUCKET", *_store_key)
_sts = {
    "role_arn": env.text("BACKUP_S3_ROLE_ARN", ""),
    "sts_endpoint": env.optional_web_address("BACKUP_S3_STS_ENDPOINT") or "",
}
_is_path_style = env.flag("BACKUP_S3_PATH_STYLE", "on")
BACKUP_STORE: dict[str, Any] | None = _store and {
    "endpoint": env.web_address("BACKUP_S3_ENDPOINT"),
    "region": _store["BACKUP_S3_REGION"],
    "bucket": _store["BACKUP_S3_BUCKET"],
    "access_key": _store.get("BACKUP_S3_ACCESS_KEY", ""),
    "secret_key": _store.get("BACKUP_S3_SECRET_KEY", ""),
    "path_style": _is_path_style,
    **_sts,
}
REGION_STORES, SECOND_SITES, PREVIOUS_STORES = read_region_stores(env.text("REGION_STORES", ""), BACKUP_STORE)
FREE_ORGANIZATIONS = env.number("FREE_ORGANIZATIONS", 3)
UNDO_WINDOW_SECONDS = env.number("UNDO_WINDOW_SECONDS", 86_400)
CLOSING_WINDOW_SECONDS = env.number("CLOSING_WINDOW_SECONDS", 604_800)
BILLING_CURRENCY = env.currency("BILLING_CURRENCY", "EUR")
BILLING_REVIEW_HOURS = env.number("BILLING_REVIEW_HOURS", 72)
BILLING_DUE_DAYS = env.number("BILLING_DUE_DAYS", 14)
BILLING_NOTICE_DAYS = env.number("BILLING_NOTICE_DAYS", 30)
# Neither has a default, so no installation, demo or test calls these services unasked.
VIES_URL = env.optional_web_address("VIES_URL")
ECB_RATES_URL = env.optional_web_address("ECB_RATES_URL")
TOKEN_LIFETIME_SECONDS = env.number("TOKEN_LIFETIME_SECONDS", 43_200)

# --- Payments: without Stripe, invoices are allocated to cost centres ------------------------------------------------
_stripe = env.all_or_none("STRIPE_SECRET_KEY", "STRIPE_WEBHOOK_SECRET")
STRIPE: dict[str, str] | None = _stripe and {
    "secret_key": _stripe["STRIPE_SECRET_KEY"],
    "webhook_secret": _stripe["STRIPE_WEBHOOK_SECRET"],
    "api_url": "https://api.stripe.com",
}
ARREARS_GRACE_DAYS = env.number("ARREARS_GRACE_DAYS", 14)

# --- Observability ---------------------------------------------------------------------------------------------------
METRICS_TOKEN = env.text("METRICS_TOKEN", "")
# Where the clock process reaches the web process, and the optional bucket for a copy of the status page.
STATUS_WEB_URL = env.optional_web_address("STATUS_WEB_URL")
_status = env.all_or_none(
    "STATUS_S3_ENDPOINT", "STATUS_S3_REGION", "STATUS_S3_BUCKET", "STATUS_S3_ACCESS_KEY", "STATUS_S3_SECRET_KEY"
)
STATUS_STORE: dict[str, Any] | None = _status and {
    **{name.removeprefix("STATUS_S3_").lower(): value for name, value in _status.items()},
    "endpoint": env.optional_web_address("STATUS_S3_ENDPOINT"),
}
# The heartbeat file of the worker, clock and watch processes (common/pulse.py).
PULSE_FILE = Path(file) if (file := env.text("PULSE_FILE", "")) else None
LOG_FORMAT = env.one_of("LOG_FORMAT", ("text", "json"), "text")
AUDIT_RETENTION_DAYS = env.optional_days("AUDIT_RETENTION_DAYS", at_least=90)
RECORD_RETENTION_DAYS = env.optional_days("RECORD_RETENTION_DAYS", at_least=90)
LOG_REQUESTS = env.flag("LOG_REQUESTS", "off")
TRACES_URL = env.optional_web_address("TRACES_URL")
TRACES_PERCENT = env.percent("TRACES_PERCENT", 100)
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "formatters": {"line": {"()": "config.web.observability.LineFormatter", "as_json": LOG_FORMAT == "json"}},
    "handlers": {"stderr": {"class": "logging.StreamHandler", "formatter": "line"}},
    "root": {"handlers": ["stderr"], "level": "INFO"},
    "loggers": {"django.server": {"handlers": ["stderr"], "propagate": False}, "stripe": {"level": "WARNING"}},
}

USE_TZ = True
TIME_ZONE = "UTC"
LANGUAGE_CODE = "en"
USE_I18N = False
FORMAT_MODULE_PATH = "config.web.formats"

env.refuse_unknown()
