#!/usr/bin/env python
"""Django's command line, with our settings."""

import os
import sys

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management import execute_from_command_line

if __name__ == "__main__":
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
    try:
        # Django would swallow a settings error, and then report Flowplane's commands as unknown.
        if sys.argv[1:2] not in ([], ["help"], ["--help"], ["-h"], ["version"], ["--version"]):
            _ = settings.INSTALLED_APPS
        execute_from_command_line(sys.argv)
    except ImproperlyConfigured as error:
        sys.exit(f"ImproperlyConfigured: {error}")
