"""The cache in which allauth keeps sign-in limits and used one-time codes, shared by all web processes.

Django's database cache is unsuitable. It hides database errors, so a read-only database would cause "too many
attempts". It also unpickles its rows, so write access to the database would allow running code with access to the keys.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Any

from django.core.cache.backends.base import DEFAULT_TIMEOUT, BaseCache
from django.db import IntegrityError, transaction
from django.utils import timezone

from tenants.models import CacheEntry

_NEVER = datetime.max.replace(tzinfo=UTC)


class SignInCache(BaseCache):
    """Keeps JSON values in `CacheEntry`. The clock process deletes expired rows."""

    def __init__(self, _location: str, params: dict[str, Any]) -> None:
        """Accept the arguments that Django passes to every cache."""
        super().__init__(params)

    def get(self, key: str, default: Any = None, version: int | None = None) -> Any:
        """Return the value, unless it has expired."""
        row = CacheEntry.objects.filter(pk=self.make_key(key, version), expires__gt=timezone.now()).first()
        return default if row is None else json.loads(row.value)

    def set(self, key: str, value: Any, timeout: float | None = DEFAULT_TIMEOUT, version: int | None = None) -> None:
        """Store the value, replacing any existing one."""
        rows = [self._row(key, value, timeout, version)]
        CacheEntry.objects.bulk_create(
            rows, update_conflicts=True, unique_fields=["cache_key"], update_fields=["value", "expires"]
        )

    def add(self, key: str, value: Any, timeout: float | None = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        """Store the value if the key is free. This waits for a transaction that has added the same key."""
        row = self._row(key, value, timeout, version)
        CacheEntry.objects.filter(pk=row.pk, expires__lte=timezone.now()).delete()
        try:
            with transaction.atomic():
                row.save(force_insert=True)
        except IntegrityError:
            return False
        return True

    def delete(self, key: str, version: int | None = None) -> bool:
        """Delete the value, and return whether there was one."""
        return bool(CacheEntry.objects.filter(pk=self.make_key(key, version)).delete()[0])

    def clear(self) -> None:
        """Delete all values."""
        CacheEntry.objects.all().delete()

    def _row(self, key: str, value: Any, timeout: float | None, version: int | None) -> CacheEntry:
        end = self.get_backend_timeout(timeout)
        expires = _NEVER if end is None else datetime.fromtimestamp(end, UTC)
        return CacheEntry(cache_key=self.make_key(key, version), value=json.dumps(value), expires=expires)
