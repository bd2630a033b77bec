"""What still needs each of the installation's earlier keys, for the command, the operator site and the alerts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum
from typing import Any

from django.conf import settings
from django.db.models import Exists, F, OuterRef, Q, QuerySet

from provisioning.backends.engine.stores.manifests import EPOCH, MILLISECOND
from provisioning.domain.enums import BackupState
from provisioning.domain.key_uses import KeyHolder
from provisioning.domain.placement import format_minute
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import Lifecycle
from provisioning.models import Backup, Cluster, ClusterKeys
from provisioning.monitoring import kept
from provisioning.services.stores import cluster_keys, store_keys
from tenants.auth.session_store import count_earlier_sessions
from tenants.tokens.fingerprints import FINGERPRINT_LENGTH, fingerprint_of, list_master_fingerprints
from tenants.tokens.keys import signing_keys
from tenants.tokens.pepper_uses import list_pepper_uses
from tenants.tokens.peppers import list_peppers
from tenants.tokens.secret_values import count_encrypted

INTERVAL = timedelta(minutes=2)
_KEPT_NAME = "lacks_key"
_UNKNOWN = "unknown"
# A key's fingerprint, and a sentence about something that needs the key.
Need = tuple[str, str]


class KeyState(StrEnum):
    """What an operator may do with a key."""

    CURRENT = "Current"
    NEXT = "Next"
    NEEDED = "Still needed"
    UNUSED = "Not needed"
    MISSING = "Missing"


@dataclass(frozen=True, slots=True)
class KeyReport:
    """One key, and what needs it unless it is the current one."""

    kind: str
    fingerprint: str
    state: KeyState
    needs: list[str]


def report_keys() -> list[KeyReport]:
    """Return every key that is configured or needed."""
    masters = list_master_fingerprints()
    session_keys = [fingerprint_of(key) for key in (settings.SECRET_KEY, *settings.SECRET_KEY_FALLBACKS)]
    authorities = cluster_keys.list_authorities()
    return [
        *_report("Master key", masters, [*_list_encrypted(), *_list_unchecked(masters), *_list_cluster_needs(masters)]),
        *_report_peppers(),
        *_report("Session key", session_keys, _list_sessions()),
        *_report("Certificate authority", authorities, [*_list_unchecked(authorities), *_list_certificates()]),
        *_report_signing_keys(),
        _report_store_keys(),
    ]


def keep_database_check() -> None:
    """Store whether the database needs a missing key. Finding that out reads every encrypted value."""
    reports = [*_report("Master key", list_master_fingerprints(), _list_encrypted()), *_report_peppers()]
    kept.keep(_KEPT_NAME, any(report.state is KeyState.MISSING for report in reports))


def is_database_key_missing() -> bool:
    """Return what the clock process has found. It checks at its start, when the keys may have changed."""
    return kept.query_fresh(_KEPT_NAME, 3 * INTERVAL).filter(figures=True).exists()


def select_lacking_key(rows: QuerySet[Cluster]) -> QuerySet[Cluster]:
    """Select the clusters whose nodes or backups need a master key that the settings lack."""
    lacking = ClusterKeys.objects.exclude(fingerprints__contained_by=list_master_fingerprints())
    return rows.filter(pk__in=lacking.values("pk")).annotate(fingerprints=F("needed_keys__fingerprints"))


def explain_lacking_key(row: Any) -> str:
    """Name the missing keys of a cluster from `select_lacking_key`."""
    missing = set(row.fingerprints) - set(list_master_fingerprints())
    names = ", ".join(sorted(fingerprint or _UNKNOWN for fingerprint in missing))
    return f"Its nodes or backups need a master key that was removed ({names}). Put it back."


def _report(kind: str, configured: list[str], needs: Iterable[Need]) -> Iterator[KeyReport]:
    by_key: dict[str, list[str]] = {fingerprint: [] for fingerprint in configured}
    for fingerprint, text in needs:
        by_key.setdefault(fingerprint, []).append(text)
    for fingerprint, texts in by_key.items():
        if fingerprint not in configured:
            yield KeyReport(kind, fingerprint or _UNKNOWN, KeyState.MISSING, texts)
        elif fingerprint == configured[0]:
            yield KeyReport(kind, fingerprint, KeyState.CURRENT, [])
        else:
            yield KeyReport(kind, fingerprint, KeyState.NEEDED if texts else KeyState.UNUSED, texts)


def _report_peppers() -> Iterator[KeyReport]:
    return _report("Pepper", [fingerprint_of(pepper) for pepper in list_peppers()], list_pepper_uses())


def _list_encrypted() -> Iterator[Need]:
    for (fingerprint, kind), count in count_encrypted().items():
        advice = "Run" if fingerprint else "Put the key back, and run"
        yield fingerprint, f"Secrets of {kind} in the database: {count:,}. {advice} rotate_signing_key."


def _list_unchecked(fingerprints: list[str]) -> Iterator[Need]:
    # A backup that was under way during the check may have an earlier key, although its nodes have changed.
    begun = Backup.objects.filter(cluster=OuterRef("pk"), created_at__lt=OuterRef("checked_at"))
    has_completed_since = Q(state=BackupState.COMPLETED, finished_at__gt=OuterRef("checked_at"))
    unread = begun.filter(Q(state=BackupState.PENDING) | has_completed_since)
    checked = cluster_keys.select_attempted().exclude(checked_at=None).exclude(Exists(unread))
    if count := cluster_keys.select_with_data().exclude(pk__in=checked.values("pk")).count():
        for fingerprint in fingerprints:
            yield fingerprint, f"Clusters that are taking a backup, or were not checked with these keys yet: {count:,}."


def _list_sessions() -> Iterator[Need]:
    for key, count in count_earlier_sessions().items():
        yield fingerprint_of(key), f"Sessions: {count:,}. Without the key, their users must sign in again."


def _list_certificates() -> Iterator[Need]:
    for fingerprint, cluster_id in ClusterKeys.objects.exclude(authority="").values_list("authority", "pk"):
        yield fingerprint, f"Cluster {cluster_id}: its certificate. Flowplane reissues it by itself."


def _report_signing_keys() -> Iterator[KeyReport]:
    for index, key in enumerate(signing_keys()):
        if index == 0:
            state, needs = KeyState.CURRENT, []
        elif key.retires_at is None:
            state, needs = KeyState.NEXT, [f"It signs from {format_minute(key.activates_at)} on."]
        else:
            state, needs = KeyState.NEEDED, [f"Tokens. It retires by itself at {format_minute(key.retires_at)}."]
        yield KeyReport("Signing key", key.kid[:FINGERPRINT_LENGTH], state, needs)


def _report_store_keys() -> KeyReport:
    """The settings have only a store's present key, so all earlier ones share one entry."""
    needs = [
        f"Cluster {cluster_id}: its nodes. {error or 'Flowplane replaces their key once it reaches their region.'}"
        for cluster_id, error in store_keys.select_changing().order_by("pk").values_list("cluster", "poll_error")
    ]
    return KeyReport("Backup store key", "(earlier)", KeyState.NEEDED if needs else KeyState.UNUSED, needs)


def _list_cluster_needs(masters: list[str]) -> Iterator[Need]:
    records = ClusterKeys.objects.exclude(fingerprints__contained_by=masters[:1])
    for record in records.select_related("cluster").order_by("cluster__created_at"):
        grouped = defaultdict(list)
        for use in record.list_uses():
            grouped[use.fingerprint, use.holder].append(use.number)
        for (fingerprint, holder), numbers in grouped.items():
            yield fingerprint, f"Cluster {record.pk}: {_describe_holder(record.cluster, holder, numbers)}"


def _describe_holder(row: Cluster, holder: KeyHolder, numbers: list[int]) -> str:
    listed = f"{holder}{'s' if len(numbers) > 1 else ''} {', '.join(map(str, numbers))}"
    if holder == KeyHolder.BACKUP:
        return f"{listed}. Keep the key until newer backups have replaced these."
    if holder == KeyHolder.UNREAD_BACKUP:
        return f"{listed}. Without a manifest in the store, any key may be needed. Put it back, or delete the backup."
    if holder == KeyHolder.POINTS:
        expires_at = EPOCH + max(numbers) * MILLISECOND + timedelta(days=row.archive_days)
        return f"restore points. Keep the key until {format_minute(expires_at)}."
    if holder == KeyHolder.ERASURES:
        return f"the erasures, which all its backups need. {_advise_change(row)}"
    return f"{listed}. {_advise_change(row)}"


def _advise_change(row: Cluster) -> str:
    if row.lifecycle == Lifecycle.DELETED:
        return "Keep the key until the cluster and its backups are gone."
    if row.lifecycle != Lifecycle.RUNNING:
        return "Keep the key until the cluster has been resumed."
    if supports(row.release_id, Feature.SEALING_KEY_FILE):
        return "Running nodes change to the new key by themselves."
    return f"Restart the cluster, because release {row.release_id} reads its keys only at its start."
