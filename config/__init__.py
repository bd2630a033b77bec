"""Composition root: settings, URLs, the Celery app and error responses."""

import atexit
import gc

# Modules and models live as long as the process. By default the garbage collector scans them repeatedly at startup, and
# again at exit. `config.apps` lowers this threshold once they are loaded.
gc.set_threshold(500_000)
atexit.register(gc.freeze)

from config.celery import app as celery_app  # noqa: E402 - its imports gain from the threshold too

__all__ = ["celery_app"]
