"""The app config that runs the startup checks in every process."""

from __future__ import annotations

import gc
import socket

from django.apps import AppConfig
from django.conf import settings
from django.db.models.signals import post_migrate, pre_migrate
from urllib3.util import connection

from common import tracing
from config.checks import postgres_version, startup
from flowplane_shared.connecting import race_addresses_in


class ConfigurationConfig(AppConfig):
    """The installation's own commands and settings."""

    name = "config"

    def ready(self) -> None:
        """Check the settings, have `migrate` check the server, prepare outgoing connections, and send traces."""
        # What is loaded by now lives as long as the process, so no collection needs to scan it.
        gc.freeze()
        gc.set_threshold(10_000)
        pre_migrate.connect(postgres_version.refuse_old_server)
        post_migrate.connect(postgres_version.add_missing_constraints)
        startup.check_engine_image()
        startup.warn_of_settings_without_effect()
        race_addresses_in(socket, connection)
        if settings.TRACES_URL:
            tracing.send_to(settings.TRACES_URL, percent=settings.TRACES_PERCENT)
