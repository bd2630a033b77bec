"""The app config that runs the startup checks in every process."""

from __future__ import annotations

from django.apps import AppConfig
from django.db.models.signals import post_migrate, pre_migrate

from config import postgres_version, startup


class ConfigurationConfig(AppConfig):
    """The installation's own commands and settings."""

    name = "config"

    def ready(self) -> None:
        """Check the settings, and have `migrate` check the server."""
        pre_migrate.connect(postgres_version.refuse_old_server)
        post_migrate.connect(postgres_version.add_missing_constraints)
        startup.check_engine_image()
        startup.warn_of_settings_without_effect()
