"""An S3 server with versioning and Object Lock, whose key can be denied single rights."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qs
from uuid import uuid4

from minio import Minio
from minio.versioningconfig import VersioningConfig

from provisioning.backends.engine.stores.store import BackupStore

DENIED = b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>"


@dataclass
class VersionedStore:
    """A new bucket. Requests with a query parameter in `denied` are refused, such as "versions" or "delete"."""

    settings: BackupStore
    denied: set[str] = field(default_factory=set)

    @property
    def client(self) -> Minio:
        address = self.settings.endpoint.removeprefix("http://")
        keys = (self.settings.access_key, self.settings.secret_key)
        return Minio(address, *keys, secure=False, region=self.settings.region)

    def create(self, versioning: str = "Enabled", *, object_lock: bool = False) -> None:
        self.client.make_bucket(self.settings.bucket, object_lock=object_lock)
        if versioning and not object_lock:
            self.set_versioning(versioning)

    def set_versioning(self, status: str) -> None:
        self.client.set_bucket_versioning(self.settings.bucket, VersioningConfig(status))

    def hide(self, key: str) -> None:
        """Delete an object the ordinary way, which only adds a delete marker."""
        self.client.remove_object(self.settings.bucket, key)

    def versions(self) -> list[str]:
        """Return the key of every version and delete marker."""
        entries = self.client.list_objects(self.settings.bucket, recursive=True, include_version=True)
        return sorted(entry.object_name or "" for entry in entries)


@contextmanager
def versioned_store() -> Iterator[VersionedStore]:
    # These take a second to load, and few tests need them.
    from moto.moto_server.werkzeug_app import create_backend_app  # noqa: PLC0415
    from werkzeug.serving import make_server  # noqa: PLC0415

    s3, denied = create_backend_app("s3"), set[str]()

    def respond(environ: dict[str, Any], start: Callable[..., Any]) -> Iterable[bytes]:
        if denied & parse_qs(environ["QUERY_STRING"], keep_blank_values=True).keys():
            start("403 Forbidden", [("Content-Type", "application/xml")])
            return [DENIED]
        return s3(environ, start)

    server = make_server("127.0.0.1", 0, respond, threaded=True)
    threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
    address = f"http://127.0.0.1:{server.server_port}"
    try:
        yield VersionedStore(BackupStore(address, "us-east-1", f"backups-{uuid4().hex}", "key", "secret"), denied)
    finally:
        server.shutdown()
