"""The operator site's app config. Only Flowplane's own apps register models on the site."""

from __future__ import annotations

from importlib import import_module

from django.contrib.admin.apps import SimpleAdminConfig

# No autodiscovery: a third party's admin page may show secrets, such as second factors.
_ADMIN_MODULES = ("tenants.admin", "billing.admin", "provisioning.admin")


class OperatorAdminConfig(SimpleAdminConfig):
    """Django's admin, with our site as the default one."""

    default_site = "config.web.operator_site.OperatorSite"

    def ready(self) -> None:
        """Import the admin modules of Flowplane's apps."""
        super().ready()
        for module in _ADMIN_MODULES:
            import_module(module)
