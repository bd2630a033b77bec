"""Ask a store for keys that reach one cluster's folder and cannot delete, and try whether it enforces that."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC
from functools import partial
from typing import TYPE_CHECKING
from uuid import uuid4

from common.errors import Permanent, Temporary
from flowplane_shared.aws_identity import find_identity_kind
from provisioning.backends.engine.stores.bucket import Version
from provisioning.backends.engine.stores.store import (
    RECONCILE_TIMEOUT,
    BackupStore,
    StoreClient,
    is_denied,
    translate_store_errors,
)

# minio is slow to load, so it is imported lazily.
# ruff: noqa: PLC0415
if TYPE_CHECKING:
    from minio.credentials.credentials import Credentials

# An engine archives without Flowplane until its key expires, so it gets the longest time that the store grants.
LIFETIME_HOURS = (7 * 24, 12, 1)
PROBE_SECONDS = 3600.0
RETRY_SECONDS = 10.0
# Says that the store has enforced scoped keys. Every process can read it there, and no scoped key can reach it.
SCOPED_MARK = "scoped-keys"
_KMS_ACTIONS = ["kms:GenerateDataKey", "kms:Decrypt"]


@dataclass(frozen=True, slots=True)
class KeyScope:
    """What a probe has found. `hours` is how long a scoped key lasts, or 0 with the `reason` why there is none."""

    hours: int = 0
    reason: str = ""


_probes: dict[BackupStore, tuple[float, KeyScope | str]] = {}


def find_scope(store: BackupStore, *, probe_in: str = "") -> KeyScope:
    """Return the result of a recent probe. Raises `Temporary` if the store fails, because that proves nothing.

    With `probe_in`, the store is probed again, and in that folder.
    """
    until, found = _probes.get(store, (0.0, ""))
    if probe_in or time.monotonic() >= until:
        try:
            found, seconds = _probe(store, probe_in or f"probes/{uuid4().hex}"), PROBE_SECONDS
        except Temporary as error:
            found, seconds = error.message, RETRY_SECONDS
        if isinstance(found, KeyScope) and store.role_arn and not found.hours:
            found, seconds = f"The store’s role gives engines no key. {found.reason}", RETRY_SECONDS
        _probes[store] = time.monotonic() + seconds, found
    if isinstance(found, str):
        raise Temporary(found)
    return found


def issue_key(store: BackupStore, folder: str, hours: int) -> tuple[BackupStore, float | None]:
    """Return the store with a key for one folder, and when that expires. With 0 hours it is this process's key."""
    from minio.credentials.credentials import Credentials

    from provisioning.backends.engine.stores import identity

    with translate_store_errors():
        own = Credentials(store.access_key, store.secret_key) if store.access_key else None
        if not hours:
            return _with_key(store, own or identity.find_provider(store.token_service).retrieve())
        return _with_key(store, _request_scoped_key(store, own, folder, hours))


def _request_scoped_key(store: BackupStore, own: Credentials | None, folder: str, hours: int) -> Credentials:
    from provisioning.backends.engine.stores import identity

    request = partial(
        identity.request_key,
        own,
        sts_endpoint=store.token_service,
        region=store.region,
        role_arn=store.role_arn,
        name=folder.replace("/", "-"),
        seconds=hours * 3600,
    )
    # Amazon S3 may be behind any address, but it always issues its keys for a role.
    if store.role_arn or not own:
        try:
            return request(policy=_policy_of(store, folder, allows_kms=True))
        except identity.KeyRefused as error:
            # Other stores do not know these actions, and on Amazon session tags can leave no room for them.
            if store.is_amazon and "PackedPolicyTooLarge" not in error.message:
                raise
    return request(policy=_policy_of(store, folder, allows_kms=False))


def _with_key(store: BackupStore, key: Credentials) -> tuple[BackupStore, float | None]:
    keyed = replace(store, access_key=key.access_key, secret_key=key.secret_key, session_token=key.session_token or "")
    return keyed, key.expiration.replace(tzinfo=UTC).timestamp() if key.expiration else None


def _partition_of(store: BackupStore) -> str:
    if ".amazonaws.com.cn" in store.endpoint:
        return "aws-cn"
    return "aws-us-gov" if store.is_amazon and store.region.startswith("us-gov-") else "aws"


def _policy_of(store: BackupStore, folder: str, *, allows_kms: bool) -> str:
    bucket = f"arn:{_partition_of(store)}:s3:::{store.bucket}"
    actions = ["s3:GetObject", "s3:PutObject", "s3:AbortMultipartUpload"]
    in_folder = {"StringLike": {"s3:prefix": [f"{folder}/*"]}}
    statements = [
        {"Effect": "Allow", "Action": actions, "Resource": [f"{bucket}/{folder}/*"]},
        {"Effect": "Allow", "Action": ["s3:ListBucket"], "Resource": [bucket], "Condition": in_folder},
        # That object fences the engine.
        {"Effect": "Deny", "Action": ["s3:PutObject"], "Resource": [f"{bucket}/{folder}/owner"]},
    ]
    if allows_kms:
        # S3 uses a bucket's KMS key with the caller's rights, and a session has only those that its policy repeats.
        through_s3 = {"StringEquals": {"kms:ViaService": [f"s3.{store.region}.amazonaws.com"]}}
        statements.append({"Effect": "Allow", "Action": _KMS_ACTIONS, "Resource": ["*"], "Condition": through_s3})
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, separators=(",", ":"))


def _probe(store: BackupStore, folder: str) -> KeyScope:
    if store.is_amazon and not store.role_arn:
        reason = "Amazon S3 issues scoped keys only for a role, and the store’s settings name none."
        if store.access_key:
            return KeyScope(reason=reason)
        if find_identity_kind(os.environ) == "container":
            # The key of EKS Pod Identity has all rights of Flowplane's role, which may reach far beyond the bucket.
            raise Temporary(
                f"{reason} Engines get no key until an operator sets FLOWPLANE_BACKUP_S3_ROLE_ARN, the chart’s "
                "backupStore.roleArn, or role_arn for the region’s own store."
            )
    client = StoreClient(store, RECONCILE_TIMEOUT)
    # This also shows that a refusal below is not due to a wrong key.
    client.ensure_bucket()
    scope, has_scoped = _try_keys(store, client, folder), client.read(SCOPED_MARK, max_bytes=1) is not None
    if has_scoped and not scope.hours:
        raise Temporary(
            f"The store no longer gives engines scoped keys. {scope.reason} An operator must check the store."
        )
    if scope.hours and not has_scoped:
        client.write(SCOPED_MARK, b"While this object exists, engines that can use a scoped key get no other.\n")
    return scope


def _try_keys(store: BackupStore, client: StoreClient, folder: str) -> KeyScope:
    from provisioning.backends.engine.stores.identity import KeyRefused, has_web_identity

    reason = ""
    for hours in LIFETIME_HOURS:
        try:
            scoped, _ = issue_key(store, f"{folder}/own", hours)
        except KeyRefused as error:
            reason = error.message
            continue
        try:
            flaw = _find_flaw(client, scoped, folder)
        finally:
            with suppress(Temporary, Permanent):  # Object Lock may keep these few bytes
                client.delete(list(client.versions(f"{folder}/")))
        return KeyScope(reason=f"In a test, a scoped key {flaw}.") if flaw else KeyScope(hours)
    if store.is_amazon and not store.access_key and has_web_identity(store.token_service):
        # Amazon can always narrow such a key, so the refusal is a fault and not a missing feature.
        raise Temporary(f"The store’s role gives engines no key. {reason}")
    return KeyScope(reason=reason)


def _find_flaw(client: StoreClient, scoped: BackupStore, folder: str) -> str:
    """Return what a scoped key can do and must not, or "". Raises `Temporary` if the key can do too little."""

    def connect() -> StoreClient:
        """MinIO may drop a connection after a refusal, so each attempt has its own."""
        return StoreClient(scoped, RECONCILE_TIMEOUT)

    own, other = f"{folder}/own/object", f"{folder}/other/object"
    client.write(other, b"probe")
    attempts: list[tuple[str, bool, Callable[[], object]]] = [
        ("could not write to its folder", True, lambda: connect().write(own, b"probe")),
        ("could not read its folder", True, lambda: connect().read(own, max_bytes=8)),
        ("could not list its folder", True, lambda: connect().folders(f"{folder}/own/")),
        ("could read another folder", False, lambda: connect().read(other, max_bytes=8)),
        ("could list other folders", False, lambda: connect().folders(f"{folder}/")),
        ("could write to another folder", False, lambda: connect().write(other, b"probe")),
        ("could delete", False, lambda: connect().delete_as_given([Version(own)])),
    ]
    for flaw, is_needed, attempt in attempts:
        if _is_allowed(attempt) == is_needed:
            continue
        if is_needed:
            # This store enforces policies, so a missing right is no reason to give engines the key to all folders.
            raise Temporary(
                f"In a test, a scoped key {flaw}, so engines get no new key. An operator must check the policies of "
                f"the role and the bucket. A bucket with a KMS key also needs {' and '.join(_KMS_ACTIONS)}."
            )
        return flaw
    return ""


def _is_allowed(attempt: Callable[[], object]) -> bool:
    try:
        attempt()
    except (Temporary, Permanent) as error:
        if isinstance(error, Temporary) and not is_denied(error.__cause__):
            raise
        return False
    return True
