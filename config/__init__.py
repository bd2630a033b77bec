"""Composition root: settings, URLs, the Celery app, and how errors leave the house."""

import atexit
import gc

from config.celery import app as celery_app

__all__ = ["celery_app"]

# Modules and models live as long as the process. By default the collector walks them again and again during the start,
# and once more at the end.
gc.set_threshold(10_000)
atexit.register(gc.freeze)
