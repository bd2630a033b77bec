"""Runs the checks that every process makes once as it starts."""

from __future__ import annotations

from django.apps import AppConfig

from config import startup


class ConfigurationConfig(AppConfig):
    """The installation's own commands and settings."""

    name = "config"

    def ready(self) -> None:
        """Check the settings."""
        startup.check_engine_image()
        startup.warn_of_settings_without_effect()
