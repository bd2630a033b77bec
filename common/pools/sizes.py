"""The pools of one web process, and how many requests each of them runs at a time."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, eq=False)
class Pool:
    """Slots for one kind of request. A request with a slot has a thread and a database connection.

    Attributes:
        name: what the pool runs, as error messages call it.
        per_target: the share of one cluster or store.
        reserved: the last free slots, of the pool and of a region, are for organizations that have none in the pool.
        wait_seconds: how long a request waits for a slot before it is refused.
    """

    name: str
    size: int
    per_organization: int = 0
    per_region: int = 0
    per_target: int = 0
    reserved: int = 0
    wait_seconds: float = 20

    @property
    def total(self) -> SlotLimit:
        """The limit that all of the pool's requests count against."""
        return SlotLimit(self, "total", self.size, self.reserved)

    def share_of(self, organization: str) -> SlotLimit:
        """Return the limit of one organization."""
        return SlotLimit(self, f"organization {organization}", self.per_organization)

    def limits_for(self, organization: str, target: str = "", region: str = "") -> frozenset[SlotLimit]:
        """Return all limits that one request counts against."""
        limits = {self.total, self.share_of(organization)}
        if target:
            limits.add(SlotLimit(self, f"target {target}", self.per_target))
        if region:
            limits.add(SlotLimit(self, f"region {region}", self.per_region, self.reserved))
        return frozenset(limits)

    def limits_for_retry(self, target: str) -> frozenset[SlotLimit]:
        """Return the further limits of a call to a target that has timed out. Many such calls must not fill a pool."""
        return frozenset({SlotLimit(self, "retries", self.size // 3), SlotLimit(self, f"retry {target}", 1)})


@dataclass(frozen=True, slots=True)
class SlotLimit:
    """How many slots of a pool the requests with something in common may have."""

    pool: Pool
    key: str
    size: int
    reserved: int = 0


# Every request starts in one of the next three pools, because its organization is not known yet.
GENERAL = Pool("requests", 8)
# Account forms hash passwords and wait for each other's sign-in limits.
ACCOUNT_FORMS = Pool("account forms", 2)
# These wait for the installation's own identity provider. Passwords must work while that is slow.
COMPANY_SIGN_INS = Pool("company sign-ins", 2)

# This is a part of the general pool, whose other slots stay free for tokens and probes.
AUTHENTICATED = Pool("requests", 6, per_organization=4, reserved=1, wait_seconds=60)

# A view serves one request at a time, so more than two for a cluster would only wait there.
CLUSTERS = Pool("calls to clusters", 12, per_organization=4, per_region=8, per_target=2, reserved=2)
STORES = Pool("calls to backup stores", 4, per_organization=2, per_target=3, reserved=1)
# Any owner can name a slow identity provider, token issuer or DNS server.
OUTSIDE_SERVERS = Pool("calls to outside servers", 4, per_organization=2, reserved=2)
PAYMENTS = Pool("calls to the payment provider", 2, per_organization=1)
# Each PDF takes a child process with about 100 MB. Organizations alternate in the queue.
PDFS = Pool("requests for PDFs", 1, per_organization=1, wait_seconds=120)
# A download keeps its slot for as long as its client reads.
DOWNLOADS = Pool("downloads", 5, per_organization=2, reserved=2)

WAITING_POOLS = (CLUSTERS, STORES, OUTSIDE_SERVERS, PAYMENTS, PDFS, DOWNLOADS)
# The manual tells operators to allow 40 database connections for each web process.
MAX_THREADS = sum(pool.size for pool in (GENERAL, ACCOUNT_FORMS, COMPANY_SIGN_INS, *WAITING_POOLS))
MAX_QUEUED_PER_ORGANIZATION = 200
# A response of up to this size is sent after its request has released its slots.
MAX_BUFFERED_BYTES = 2**20
