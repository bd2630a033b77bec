"""The S3 library's connections. The retries of urllib3 see no response's body, and leave out POST."""

from __future__ import annotations

from http import HTTPStatus
from time import sleep
from typing import TYPE_CHECKING, Any

import urllib3
from urllib3.util import connection

from flowplane_shared.connecting import race_addresses_in

if TYPE_CHECKING:
    from flowplane_engine.node.backup.retries import RetryRule


class RetryingPool(urllib3.PoolManager):
    """Repeats requests that a busy or failing store has refused. Their bodies are bytes, and can be sent again."""

    def __init__(self, rule: RetryRule, **options: Any) -> None:
        super().__init__(**options)
        self._rule = rule
        # Amazon S3's names have eight addresses.
        race_addresses_in(connection)

    def urlopen(self, method: str, url: str, **options: Any) -> urllib3.BaseHTTPResponse:  # type: ignore[override]
        """Return a final response. Raises `TransferFailed` without one."""
        attempt = 1
        while True:
            response = super().urlopen(method, url, **options)
            if response.status < HTTPStatus.BAD_REQUEST and method != "POST":
                return response
            retry_after = response.headers.get("retry-after", "")
            pause = self._rule.find_pause(attempt, response.status, retry_after, response.data or b"")
            if pause is None:
                return response
            response.release_conn()
            sleep(pause)
            attempt += 1
