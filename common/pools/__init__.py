"""Shares the web process's threads between organizations.

Code that is about to wait for another system calls `enter` with that system's pool. The request then stops counting
among those that only use the database, so tokens, sign-ins and probes never wait for it. `sizes` lists the pools.
Outside a request of the web process, these functions do nothing.
"""

from common.pools.current import admit, charge_to, enter, is_repeated, record_outcome
from common.pools.errors import NoSlot, NotResponding
from common.pools.sizes import CLUSTERS, DOWNLOADS, OUTSIDE_SERVERS, PAYMENTS, PDFS, STORES

__all__ = [
    "CLUSTERS",
    "DOWNLOADS",
    "OUTSIDE_SERVERS",
    "PAYMENTS",
    "PDFS",
    "STORES",
    "NoSlot",
    "NotResponding",
    "admit",
    "charge_to",
    "enter",
    "is_repeated",
    "record_outcome",
]
