"""The S3 client for the backup store. Engines write to the store directly; `manifests` describes what they write.

In a bucket with versioning, an ordinary deletion only hides an object. This client deletes every version instead.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import Enum
from functools import cached_property
from itertools import chain, islice
from typing import TYPE_CHECKING
from urllib.parse import urlsplit
from uuid import UUID
from xml.etree.ElementTree import ParseError

import urllib3
from urllib3.exceptions import HTTPError, SSLError

from common.errors import ControlPlaneError, Permanent, Temporary
from flowplane_shared import aws_identity
from provisioning.backends.engine.names import parse_id
from provisioning.backends.engine.stores.bucket import MAX_REMOVALS, PART_BYTES, Version
from provisioning.backends.engine.stores.generations import Generations
from provisioning.backends.engine.stores.store_connections import StoreConnections
from provisioning.domain.operator_notes import with_note
from provisioning.domain.spec import BackupRef
from provisioning.errors import StoreRefused, StoreUnavailable

# minio is slow to load and most processes never need it, so it is imported lazily.
# ruff: noqa: PLC0415
if TYPE_CHECKING:
    from minio import Minio
    from minio.datatypes import Object
    from minio.helpers import DictType

TIMEOUT = urllib3.Timeout(connect=2.0, read=10.0)
# A request to a hanging store must not outlast the 20 s reconcile lease, or hold up a web request.
RECONCILE_TIMEOUT = urllib3.Timeout(connect=1.0, read=4.0)
PARALLEL_DELETIONS = 16
# For servers that do not use the S3 error format.
STATUS_PATTERN = re.compile(r"Response code: (\d+)")
NOT_FOUND_CODES = frozenset({"NoSuchBucket", "NoSuchKey"})
BUSY_CODES = frozenset({"InternalError", "SlowDown", "ServiceUnavailable", "RequestTimeout"})
# How a store without versioning answers a question about it.
UNSUPPORTED_STATUSES = ("405", "501")
# Stores use the same code for Object Lock as for a missing right. Some name the lock in the message.
LOCK_PATTERN = re.compile(r"object.?lock|worm|retention|legal.?hold", re.IGNORECASE)

LOCKED = (
    "Object Lock in the backup store holds objects that are to be deleted{}. Flowplane keeps trying, and deletes them "
    "once the lock has ended."
)
MISSING_RIGHT = (
    "The backup store refused to delete {}. An operator must give its key the right {}. Flowplane keeps trying."
)
MAY_NOT_LIST_VERSIONS = (
    "The backup store's bucket keeps versions, and its key may not list them, so nothing can be deleted for good. An "
    "operator must give the key the rights s3:ListBucketVersions and s3:DeleteObjectVersion. Flowplane keeps trying."
)


class _Versioning(Enum):
    ON = "versions are listed and deleted"
    GENERATIONS = "the same, in the terms of Google Cloud Storage"
    OFF = "the bucket has no versions"
    UNKNOWN = "the key may neither ask nor list versions"


@dataclass(frozen=True, slots=True)
class BackupStore:
    """Settings of an S3-compatible backup store.

    Attributes:
        endpoint: address such as "https://s3.example:9000", without a path.
        access_key: "" if each process uses its own `identity`.
        path_style: True if the bucket is named in the path instead of the host name.
        master_keys: what the keys for encrypting settings in the store are derived from.
        labels: where a second site is, in the terms of regions' labels.
        sts_endpoint, role_arn: where engines' keys come from. With a role, they never get this store's own key.
        is_shared: it is the store of all regions that have none of their own.
    """

    endpoint: str
    region: str
    bucket: str
    access_key: str = field(default="", repr=False)
    secret_key: str = field(default="", repr=False)
    path_style: bool = True
    master_keys: tuple[str, ...] = field(default=(), repr=False)
    labels: tuple[str, ...] = ()
    session_token: str = field(default="", repr=False)
    sts_endpoint: str = ""
    role_arn: str = ""
    is_shared: bool = True

    def __post_init__(self) -> None:
        # The setting accepts a path. S3 has no use for one, and an engine would refuse to start with it.
        object.__setattr__(self, "endpoint", urlsplit(self.endpoint)._replace(path="").geturl())
        object.__setattr__(self, "labels", tuple(self.labels))

    @property
    def location(self) -> str:
        """The bucket's address. It is equal for two stores that are the same bucket, and has no secret."""
        address = urlsplit(self.endpoint)
        host = address.netloc.lower().removesuffix(":443" if address.scheme == "https" else ":80")
        return f"{host}/{self.bucket}"

    @property
    def is_amazon(self) -> bool:
        """Whether it is Amazon S3, whose token service has another address."""
        return aws_identity.is_amazon(self.endpoint)

    @property
    def token_service(self) -> str:
        """The address of its STS."""
        return self.sts_endpoint or aws_identity.default_token_service(self.endpoint, self.region)


class NoBackupStore(Permanent):
    """The region's settings name no store."""


def require_store(store: BackupStore | None) -> BackupStore:
    """Return a region's store, or raise `NoBackupStore` if it has none."""
    if store is None:
        raise NoBackupStore(
            with_note(
                "The region has no backup store. Ask an operator to set one up.",
                "Set FLOWPLANE_BACKUP_S3_ENDPOINT and the related settings. Then restart clusters with a single node.",
            )
        )
    return store


class StoreClient:
    """The `Bucket` of an S3 store. Every method raises `Temporary` if the store fails."""

    def __init__(self, settings: BackupStore, timeout: urllib3.Timeout = TIMEOUT) -> None:
        self._settings = settings
        self._timeout = timeout

    def ensure_bucket(self) -> None:
        """Create the bucket if it is missing. Takes one request, or two the first time."""
        with translate_store_errors():
            if not self._client.bucket_exists(self._settings.bucket):
                self._client.make_bucket(self._settings.bucket, location=self._settings.region)

    def cluster_ids(self) -> set[UUID]:
        """Return the ids of the clusters that have anything in the store. Takes one request per thousand clusters."""
        try:
            names = self.folders("", with_versions=True)
        except Permanent:  # the key may not list versions; deletions report that
            names = self.folders("")
        return {cluster_id for name in names if (cluster_id := parse_id(name))}

    def remove(self, backup: BackupRef) -> bool:
        """Delete up to `MAX_REMOVALS` objects in a backup's folders. Return True if none is left.

        The segments that it refers to may be shared, so they are left to the cleanup.
        """
        # The number follows the partition in the key. The trailing slash keeps backup 12 from matching backup 123.
        partitions = filter(str.isdecimal, self.folders(f"{backup.cluster_id}/", with_versions=True))
        folders = (f"{backup.cluster_id}/{partition}/{backup.number}/" for partition in partitions)
        versions = list(islice(chain.from_iterable(map(self.versions, folders)), MAX_REMOVALS + 1))
        self.delete(versions[:MAX_REMOVALS])
        return len(versions) <= MAX_REMOVALS

    def keys(self, prefix: str) -> Iterator[str]:
        """See `Bucket`."""
        return (entry.object_name or "" for entry in self._list(prefix, recursive=True, with_versions=False))

    def sizes(self, prefix: str, *, after: str = "") -> Iterator[tuple[str, int]]:
        """See `Bucket`."""
        for entry in self._list(prefix, recursive=True, with_versions=False, after=after):
            if (key := entry.object_name or "") > after and not key.endswith("/"):
                yield key, entry.size or 0

    def versions(self, prefix: str) -> Iterator[Version]:
        """See `Bucket`."""
        if self._versioning is _Versioning.GENERATIONS:
            with translate_store_errors():
                yield from self._generations.list_versions(prefix)
            return
        for entry in self._list(prefix, recursive=True, with_versions=self._lists_versions):
            version_id = (entry.version_id or "null") if self._lists_versions else None
            key, size_bytes = entry.object_name or "", entry.size or 0
            yield Version(key, version_id, entry.is_delete_marker, entry.last_modified, size_bytes)

    def folders(self, prefix: str, *, with_versions: bool = False) -> list[str]:
        """See `Bucket`."""
        if with_versions and self._versioning is _Versioning.GENERATIONS:
            with translate_store_errors():
                names = {name.removeprefix(prefix) for name in self._generations.list_folders(prefix)}
        else:
            entries = self._list(prefix, recursive=False, with_versions=with_versions and self._lists_versions)
            names = {(entry.object_name or "").removeprefix(prefix) for entry in entries}
        return sorted(name.removesuffix("/") for name in names if name.endswith("/"))

    def find_tag(self, prefix: str) -> str:
        """See `Bucket`. Some stores list no ETag."""
        entries = self._list(prefix[: prefix.rfind("/") + 1], recursive=True, with_versions=False)
        found = (entry for entry in entries if (entry.object_name or "").startswith(prefix))
        return ", ".join(sorted(f"{entry.etag} {entry.size} {entry.last_modified}" for entry in found))

    def read(self, key: str, *, max_bytes: int, offset: int = 0) -> bytes | None:
        """See `Bucket`."""
        with translate_store_errors():
            try:
                response = self._client.get_object(self._settings.bucket, key, offset, offset and max_bytes)
            except Exception as error:
                if _status_of(error) == "404" and getattr(error, "code", "") != "NoSuchBucket":
                    return None
                raise
            try:
                # A store may declare a gzip file's encoding.
                content = response.read(max_bytes, decode_content=False)
                # A broken connection must not look like a damaged object. Reading on reveals it.
                return content if len(content) == max_bytes else content + response.read(1, decode_content=False)
            finally:
                response.close()
                response.release_conn()

    def write(self, key: str, content: bytes, headers: dict[str, str] | None = None) -> None:
        """See `Bucket`."""
        with translate_store_errors():
            self._client._put_object(self._settings.bucket, key, content, {**_checksum_of(content), **(headers or {})})

    def write_parts(self, key: str, size: int, read_part: Callable[[int], bytes], is_late: Callable[[], bool]) -> bool:
        """See `Bucket`. An upload that could not be found again is finished, however late it is."""
        from minio.datatypes import Part

        client, bucket = self._client, self._settings.bucket
        with translate_store_errors():
            upload_id, tags = self._find_upload(key) or (client._create_multipart_upload(bucket, key, {}), {})
            for number, offset in enumerate(range(0, size, PART_BYTES), 1):
                if number not in tags:
                    part = read_part(offset)
                    tags[number] = client._upload_part(bucket, key, part, _checksum_of(part), upload_id, number)
                    if offset + PART_BYTES < size and is_late() and self._find_upload(key) == (upload_id, tags):
                        return False
            client._complete_multipart_upload(bucket, key, upload_id, [Part(*pair) for pair in sorted(tags.items())])
        return True

    def delete(self, versions: Sequence[Version]) -> None:
        """See `Bucket`. Delete markers go last: without its marker, a version that stays would be readable again."""
        if versions and self._versioning is _Versioning.GENERATIONS:
            self._delete_generations(versions)
            return
        if versions and self._versioning is _Versioning.UNKNOWN:
            self._require_unversioned(versions[-1].key)
        self.delete_as_given([version for version in versions if not version.is_delete_marker])
        self.delete_as_given([version for version in versions if version.is_delete_marker])

    def abort_uploads(self, prefix: str, *, before: datetime | None = None) -> None:
        """See `Bucket`."""
        with translate_store_errors():
            while True:
                try:
                    page = self._client._list_multipart_uploads(self._settings.bucket, prefix=prefix)
                except Exception as error:
                    # rclone answers 404 until its first upload.
                    if _status_of(error) in ("403", "404", *UNSUPPORTED_STATUSES):
                        return
                    raise
                uploads = [
                    upload
                    for upload in page.uploads
                    if upload.object_name.startswith(prefix)
                    and (before is None or (upload.initiated_time is not None and upload.initiated_time < before))
                ]
                for upload in uploads:
                    self._abort_upload(upload.object_name, upload.upload_id or "")
                if not (uploads and page.is_truncated):
                    return

    def _find_upload(self, key: str) -> tuple[str, dict[int, str]] | None:
        """Return an unfinished upload's id and the tags of its whole parts. None also if the store does not tell."""
        try:
            uploads = self._client._list_multipart_uploads(self._settings.bucket, prefix=key).uploads
            if not (upload_id := next((it.upload_id for it in uploads if it.object_name == key), None)):
                return None
            page = self._client._list_parts(self._settings.bucket, key, upload_id)
        except Exception as error:
            if _status_of(error) in ("403", "404", *UNSUPPORTED_STATUSES):
                return None
            raise
        tags = {int(part.part_number): part.etag for part in page.parts if part.size == PART_BYTES}
        return None if page.is_truncated else (upload_id, tags)

    def _abort_upload(self, key: str, upload_id: str) -> None:
        try:
            self._client._abort_multipart_upload(self._settings.bucket, key, upload_id)
        except Exception as error:
            if is_denied(error):
                raise Permanent(MISSING_RIGHT.format("unfinished uploads", "s3:AbortMultipartUpload")) from error
            if _status_of(error) != "404":
                raise

    def delete_as_given(self, versions: Sequence[Version]) -> None:
        """Send a deletion without regard to versioning. Raises as `delete`."""
        from minio.deleteobjects import DeleteObject
        from minio.error import S3Error

        batch = [DeleteObject(version.key, version.version_id) for version in versions]
        with translate_store_errors():
            try:
                errors = [
                    (e.code, e.message, e.name) for e in self._client.remove_objects(self._settings.bucket, batch)
                ]
            except S3Error as error:
                # Some stores refuse the whole request instead of single objects.
                if error.code != "AccessDenied" and not LOCK_PATTERN.search(f"{error.code} {error.message}"):
                    raise
                errors = [(error.code or "", error.message, None)]
        for code, message, key in errors:
            if code != "NoSuchKey":
                refused = next((version for version in versions if version.key == key), versions[0])
                raise self._explain_refusal(refused, code, message or "")

    def _delete_generations(self, versions: Sequence[Version]) -> None:
        from minio.error import S3Error

        def delete_one(version: Version) -> None:
            with translate_store_errors():
                try:
                    self._generations.delete(version)
                except S3Error as error:
                    if error.code != "NoSuchKey":
                        raise self._explain_refusal(version, error.code or "", error.message or "") from error

        # Each takes a request of its own. After a failure, `map` cancels those that have not begun.
        with ThreadPoolExecutor(PARALLEL_DELETIONS) as threads:
            list(threads.map(delete_one, versions))

    def _explain_refusal(self, version: Version, code: str, message: str) -> ControlPlaneError:
        internal = f"{version.key}: {code}: {message}"[:500]
        if code in BUSY_CODES:
            return Temporary("The backup store is overloaded or failing. Flowplane will retry.", internal=internal)
        if version.version_id is None:
            return Permanent(MISSING_RIGHT.format("objects", "s3:DeleteObject"), internal=internal)
        if (lock := self._describe_lock(version)) or LOCK_PATTERN.search(f"{code} {message}"):
            return Permanent(LOCKED.format(lock), internal=internal)
        return Permanent(MISSING_RIGHT.format("versions of objects", "s3:DeleteObjectVersion"), internal=internal)

    def _describe_lock(self, version: Version) -> str:
        """Return how long Object Lock holds a version, or "" if it does not or the key may not know."""
        with suppress(Temporary), translate_store_errors():
            found = self._client.stat_object(self._settings.bucket, version.key, version_id=version.version_id)
            headers = found.metadata or {}
            if headers.get("x-amz-object-lock-legal-hold") == "ON":
                return " under a legal hold"
            until = datetime.fromisoformat(headers.get("x-amz-object-lock-retain-until-date", ""))
            if until > datetime.now(UTC):
                return f", one of them until {until.astimezone(UTC):%Y-%m-%d %H:%M} UTC"
        return ""

    def _require_unversioned(self, key: str) -> None:
        """Refuse to delete an object that has a version: that would hide it from this key, and keep its data."""
        with translate_store_errors():
            version_id = self._client.stat_object(self._settings.bucket, key).version_id
        if version_id not in (None, "", "null"):
            raise Permanent(MAY_NOT_LIST_VERSIONS)

    @property
    def _lists_versions(self) -> bool:
        return self._versioning is _Versioning.ON

    @property
    def _generations(self) -> Generations:
        return Generations(self._client, self._settings.bucket)

    @cached_property
    def _versioning(self) -> _Versioning:
        """Whether the bucket has versions. Versioning can be turned on at any time, so a client serves one task."""
        status = None
        with translate_store_errors():
            try:
                # A suspended bucket still has its old versions.
                status = self._client.get_bucket_versioning(self._settings.bucket).status
                if status not in ("Enabled", "Suspended"):
                    return _Versioning.OFF
            except Exception as error:
                if _status_of(error) in UNSUPPORTED_STATUSES:
                    return _Versioning.OFF
                if not is_denied(error):
                    raise
            # Listing versions also works without versioning, so the right to do that is enough.
            try:
                return _Versioning.GENERATIONS if self._generations.are_listed() else _Versioning.ON
            except Exception as error:
                if _status_of(error) in UNSUPPORTED_STATUSES and not status:
                    return _Versioning.OFF
                if not is_denied(error):
                    raise
                return _Versioning.ON if status else _Versioning.UNKNOWN

    @cached_property
    def _client(self) -> Minio:
        from minio import Minio

        from provisioning.backends.engine.stores.identity import shared_provider

        address = urlsplit(self._settings.endpoint)
        client = Minio(
            address.netloc,
            access_key=self._settings.access_key,
            secret_key=self._settings.secret_key,
            session_token=self._settings.session_token or None,
            credentials=None if self._settings.access_key else shared_provider(self._settings.token_service),
            region=self._settings.region,
            secure=address.scheme == "https",
            http_client=StoreConnections(timeout=self._timeout, retries=False, maxsize=32),
        )
        if not self._settings.path_style:
            client.enable_virtual_style_endpoint()  # type: ignore[no-untyped-call]
        return client

    def _list(self, prefix: str, *, recursive: bool, with_versions: bool, after: str = "") -> Iterator[Object]:
        with translate_store_errors():
            try:
                yield from self._client.list_objects(
                    self._settings.bucket,
                    prefix=prefix,
                    recursive=recursive,
                    include_version=with_versions,
                    start_after=after or None,
                )
            except Exception as error:
                if with_versions and is_denied(error):
                    raise Permanent(MAY_NOT_LIST_VERSIONS, internal=repr(error)[:500]) from error
                raise


@contextmanager
def translate_store_errors() -> Iterator[None]:
    """Raise `StoreUnavailable` for any error of the S3 library."""
    from minio.error import MinioException

    try:
        yield
    except (MinioException, HTTPError, OSError, ValueError, KeyError, TypeError, ParseError) as error:
        is_down = isinstance(error, HTTPError | OSError) or _status_of(error).startswith(("5", "408", "429"))
        error_class = StoreUnavailable if is_down else StoreRefused
        raise error_class(_explain(error), internal=repr(error)[:500]) from error


def _checksum_of(content: bytes) -> DictType:
    """A bucket with Object Lock requires this header."""
    return {"Content-MD5": base64.b64encode(hashlib.md5(content, usedforsecurity=False).digest()).decode()}


def is_denied(error: BaseException | None) -> bool:
    """Return whether a valid key lacks a right. A wrong key or signature has another code."""
    return getattr(error, "code", "") == "AccessDenied"


def _status_of(error: Exception) -> str:
    from minio.error import S3Error, ServerError

    if isinstance(error, S3Error):
        return str(error.response.status)
    if isinstance(error, ServerError):
        return str(error.status_code)
    return match[1] if (match := STATUS_PATTERN.search(str(error))) else ""


def _explain(error: Exception) -> str:
    from minio.error import S3Error

    if isinstance(error, SSLError):
        return (
            "TLS with the backup store failed. Check FLOWPLANE_BACKUP_S3_ENDPOINT, and that SSL_CERT_FILE or the "
            "system trusts the store's certificate authority."
        )
    status = _status_of(error)
    if status.startswith("5") or status in ("408", "429"):
        return f"The backup store is overloaded or failing (HTTP {status}). Flowplane will retry."
    if status == "404" or (isinstance(error, S3Error) and error.code in NOT_FOUND_CODES):
        return "The backup store has no such bucket. Check FLOWPLANE_BACKUP_S3_BUCKET, or create the bucket."
    if status.startswith("4") or isinstance(error, S3Error):
        return (
            "The backup store denied access. Check FLOWPLANE_BACKUP_S3_ACCESS_KEY and "
            "FLOWPLANE_BACKUP_S3_SECRET_KEY, and that the clocks of the store and Flowplane agree."
        )
    return "The backup store is not responding. Check FLOWPLANE_BACKUP_S3_ENDPOINT and that the store is running."
