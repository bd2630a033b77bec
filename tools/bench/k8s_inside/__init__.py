"""The measurements of `tools.bench.k8s`. Runs as a Django process inside the testbed."""

import os

import django

# The modules of this package import models.
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup()
