"""The in-process part of `tools.bench.queue`: request changes and measure the workers' latency and throughput."""

import os

import django

# The modules of this package import models.
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup()
