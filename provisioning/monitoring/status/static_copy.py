"""Writes the status page to a bucket, where it stays readable while Flowplane is down."""

from __future__ import annotations

from pathlib import Path

from django.conf import settings
from django.contrib.staticfiles import finders

from common.errors import Permanent, Temporary
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from provisioning.domain.notices import STATUS_PATH
from provisioning.monitoring.status.documents import CONTENT_TYPES, render_documents
from provisioning.monitoring.status.report import load_status

_ASSETS = {
    "console/console.css": "text/css",
    "console/status.css": "text/css",
    "console/status.js": "text/javascript",
    "console/theme.js": "text/javascript",
    "console/mark.svg": "image/svg+xml",
    "recursive/recursive-latin-mono-normal.woff2": "font/woff2",
}


class StatusCopier:
    """Writes the page's styles and scripts only at first, and again after a failure."""

    def __init__(self) -> None:
        self._has_assets = False

    def __call__(self) -> None:
        """Write the copy, if there is a bucket for it."""
        if not settings.STATUS_STORE:
            return
        files = [
            (f"static/{name}", Path(str(finders.find(name))).read_bytes(), content_type)
            for name, content_type in _ASSETS.items()
            if not self._has_assets
        ]
        for path, content in render_documents(load_status()).items():
            files.append(("index.html" if path == STATUS_PATH else path.lstrip("/"), content, CONTENT_TYPES[path]))
        bucket, self._has_assets = StoreClient(BackupStore(**settings.STATUS_STORE)), False
        try:
            for key, content, content_type in files:
                bucket.write(key, content, {"Content-Type": content_type, "Cache-Control": "max-age=30"})
        except (Temporary, Permanent) as error:
            # The error's own message is about the backup store.
            cause = getattr(error.__cause__, "code", type(error.__cause__).__name__)
            raise Temporary(
                "The status page could not be copied.", internal=f"{cause}; check the settings FLOWPLANE_STATUS_S3_*"
            ) from None
        self._has_assets = True
