"""An engine's key for the store: an AWS credentials file that it reads for each request, so it needs no restart.

The file has one profile for each store. A node that was started with another store thus keeps its key for that one.
"""

from __future__ import annotations

import configparser
import io
import logging
import time
from abc import ABC, abstractmethod
from contextlib import suppress
from functools import cache
from hashlib import pbkdf2_hmac, sha256
from uuid import UUID

from common.errors import Permanent, Temporary
from provisioning.backends.engine.stores.key_scope import KeyScope, find_scope, issue_key
from provisioning.backends.engine.stores.store import BackupStore, require_store
from provisioning.domain.operator_notes import with_note
from provisioning.domain.releases import FIRST_RELEASE_WITH, Feature, supports

logger = logging.getLogger(__name__)

# A key is renewed after this share of its time. The rest is for outages.
RENEWAL_SHARE = 0.25
MIN_RENEWAL_SECONDS = 60.0
MAX_RENEWAL_SECONDS = 86_400.0
# An earlier release does not start without a key. With this one it serves, and reports that its archive fails.
NO_KEY = "none"


def profile_of(store: BackupStore) -> str:
    """Return the name of a store's profile in the file."""
    return f"store-{sha256(store.location.encode()).hexdigest()[:12]}"


@cache
def fingerprint_key(store: BackupStore) -> str:
    """Return a name for a store's key. Engines see it, so the hash is slow."""
    return pbkdf2_hmac("sha256", store.secret_key.encode(), store.access_key.encode(), 100_000, dklen=4).hex()


class StoreAccess(ABC):
    """How a region's engines reach its store. The methods raise as those of `ClusterBackend`."""

    def __init__(self, store: BackupStore | None, *, has_fixed_key: bool = False) -> None:
        self._store, self._has_fixed_key = store, has_fixed_key

    def find_scope(self, *, probe_in: str = "") -> KeyScope:
        """Return whether engines of the current release get scoped keys. See `key_scope.find_scope`."""
        if self._has_fixed_key:
            return KeyScope(reason="The region’s chart values name the key, in backupStore.")
        return find_scope(require_store(self._store), probe_in=probe_in)

    def has_key_file(self, release: str) -> bool:
        """Return whether engines of this release get the file. The others get a key in their environment."""
        return self._store is not None and not self._has_fixed_key and supports(release, Feature.STORE_KEY_FILE)

    def require_usable(self, release: str) -> None:
        """Raise `Permanent` if there is no store, or this release cannot use it."""
        if not (require_store(self._store).access_key or self._has_fixed_key or self.has_key_file(release)):
            first = FIRST_RELEASE_WITH[Feature.STORE_KEY_FILE]
            raise Permanent(
                with_note(
                    f"The region’s backup store needs release {first} or later. Ask an operator about the upgrade.",
                    "Give the store an access key until all clusters are upgraded.",
                )
            )

    def prepare_start(self, cluster_id: UUID, present: str) -> str:
        """Return the file for a start. While the store fails, the engine starts without a new key."""
        try:
            return self._renewed(cluster_id, present, keeps_others=True)[0]
        except Temporary as error:
            logger.warning("no new key for the store: %s", error.message, extra={"cluster_id": cluster_id})
            return present or "\n"

    def renew_key(self, cluster_id: UUID) -> float:
        """Renew a cluster's key if that is due. Return the seconds until the next call."""
        if self._has_fixed_key:
            return MAX_RENEWAL_SECONDS
        if (present := self._read_file(cluster_id)) is None:
            return MIN_RENEWAL_SECONDS
        content, renew_at = self._renewed(cluster_id, present, keeps_others=False)
        if content != present:
            self._write_file(cluster_id, content)
        return min(max(renew_at - time.time(), MIN_RENEWAL_SECONDS), MAX_RENEWAL_SECONDS)

    @abstractmethod
    def uses_other_store(self, cluster_id: UUID) -> bool:
        """Return whether a running node was started with another store than the region's, or with none."""

    @abstractmethod
    def _read_file(self, cluster_id: UUID) -> str | None:
        """Return the file, or None if the cluster has no place for one."""

    @abstractmethod
    def _write_file(self, cluster_id: UUID, content: str) -> None:
        """Replace the file. This needs no fencing token: it creates nothing else, and any valid key will do."""

    def _renewed(self, cluster_id: UUID, present: str, *, keeps_others: bool) -> tuple[str, float]:
        store, hours = require_store(self._store), self.find_scope().hours
        file, name, renew_at = configparser.ConfigParser(interpolation=None), profile_of(store), 0.0
        # Some stores revoke the keys of a key that was replaced.
        issuer = sha256(f"{fingerprint_key(store)} {store.role_arn} {hours}".encode()).hexdigest()[:12]
        try:
            file.read_string(present)
        except configparser.Error:
            file.clear()
        with suppress(configparser.Error, ValueError):
            renew_at = file.getfloat(name, "renew_at") if file.get(name, "issuer") == issuer else 0.0
        if (now := time.time()) >= renew_at:
            keyed, expires_at = issue_key(store, str(cluster_id), hours)
            key = {"access_key_id": keyed.access_key, "secret_access_key": keyed.secret_key}
            key |= {"session_token": keyed.session_token} if keyed.session_token else {}
            # The engine's S3 library reads % as the start of a reference.
            file[name] = {f"aws_{part}": value.replace("%", "%%") for part, value in key.items()}
            renew_at = now + (MAX_RENEWAL_SECONDS if store.access_key else 0)
            if expires_at:
                renew_at = now + (expires_at - now) * RENEWAL_SHARE
                file[name].update(issuer=issuer, renew_at=f"{renew_at:.0f}")
        if (others := set(file.sections()) - {name}) and not (keeps_others or self.uses_other_store(cluster_id)):
            for other in others:
                file.remove_section(other)
        file.write(text := io.StringIO())
        return text.getvalue(), renew_at
