"""The waker's metrics. They name no cluster."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from provisioning.backends.kubernetes.client.watch import Follower
from provisioning.backends.kubernetes.waker.engines import Engines
from provisioning.backends.kubernetes.waker.headroom.keeper import HeadroomKeeper
from provisioning.backends.kubernetes.waker.holding import Holder
from provisioning.backends.kubernetes.waker.waking import Waking
from provisioning.backends.kubernetes.waker.watching import measure_age_seconds

# A cluster wakes up to 10 minutes early, and then stays up for about 15.
_AWAKE_SECONDS = 25 * 60
_BYTES_PER_MIB = 2**20


def find_peak_mib(sleepers: Sequence[tuple[int, int]]) -> int:
    """Return the most memory that sleepers will need at once for their wake times, by which they must be sorted."""
    times = [wake_at for wake_at, _ in sleepers]
    sums = [0, *accumulate(mib for _, mib in sleepers)]
    return max(
        (sums[bisect_right(times, at + _AWAKE_SECONDS)] - sums[first] for first, at in enumerate(times)), default=0
    )


@dataclass(eq=False)
class WakerCollector(Collector):
    """Reads the figures at each scrape."""

    engines: Engines
    holder: Holder
    waking: Waking
    headroom: HeadroomKeeper
    mirrors: Sequence[Follower]

    def collect(self) -> Iterator[Metric]:
        """Yield all metrics."""
        sleepers = self.engines.list_sleepers()
        sleeping_bytes = sum(mib for _, mib in sleepers) * _BYTES_PER_MIB
        peak_bytes = find_peak_mib(sleepers) * _BYTES_PER_MIB
        age_seconds = measure_age_seconds(self.mirrors)
        for name, meaning, value in (
            ("sleepers", "Clusters that sleep.", len(sleepers)),
            ("sleeping_memory_bytes", "What the sleepers would request.", sleeping_bytes),
            ("coming_peak_memory_bytes", "The most that sleepers will request at once when due.", peak_bytes),
            ("overdue_sleepers", "Sleepers that were called or due over a minute ago.", self.engines.count_overdue()),
            ("placeholders", "Placeholders that the sleepers need.", self.headroom.planned),
            ("unplaced_placeholders", "Needed placeholders that hold no room.", self.headroom.unplaced),
            ("held_connections", "Connections that wait for an engine.", self.holder.held),
            ("watch_age_seconds", "Time since the API server last answered both watches.", age_seconds),
        ):
            yield GaugeMetricFamily(f"flowplane_waker_{name}", meaning, value)
        yield CounterMetricFamily("flowplane_waker_overflows", "Connections beyond the limits.", self.holder.overflows)
        yield CounterMetricFamily("flowplane_waker_failures", "Wakes that could not be written.", self.waking.failures)
        wakes = CounterMetricFamily("flowplane_waker_wakes", "Clusters that this pod has woken.", labels=["cause"])
        for cause, count in self.waking.wakes.items():
            wakes.add_metric([cause], count)
        yield wakes
