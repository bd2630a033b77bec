"""Keep a region's earlier pod values, so that a cluster can start with its own while the present ones are on trial.

They are in the system namespace, and not beside each cluster: values decide which Secrets are copied to a cluster.

Design: docs/design/regions.md#changed-values
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field

from provisioning.backends.kubernetes import system
from provisioning.backends.kubernetes.charts import Charts
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.failed_starts import FailedStarts
from provisioning.backends.kubernetes.objects.kinds import CONFIG_MAP, STATEFUL_SET
from provisioning.backends.kubernetes.objects.names import MANAGED_SELECTOR, POD_VALUES, SYSTEM
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.pod_settings import are_untried
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredCluster


def should_keep_values(desired: DesiredCluster, workload: Workload, start_digest: str) -> bool:
    """Return whether the cluster's next pods should get the values of its template instead of the present ones."""
    if desired.tries_settings or not are_untried(desired, start_digest):
        return False
    if workload.template.settings_digest in {"", start_digest}:
        return False
    failed_starts = FailedStarts(desired, workload, start_digest)
    return not failed_starts.pods and not failed_starts.need_repair


@dataclass
class EarlierValues:
    """The pod values of one region, by their digest. Thread-safe."""

    api: Api
    settings: KubernetesSettings
    _charts: dict[str, Charts] = field(default_factory=dict)

    def store_present(self) -> None:
        """Add the present values, and drop those that no template has. One request if they are stored already."""
        stored = self._read_all()
        if self.settings.start_digest in stored:
            return
        stateful_sets = self.api.scan(STATEFUL_SET, selector=MANAGED_SELECTOR)
        in_use = {Pod(stateful_set["spec"]["template"]).settings_digest for stateful_set in stateful_sets}
        kept = {digest: values for digest, values in stored.items() if digest in in_use}
        kept[self.settings.start_digest] = json.dumps(self.settings.pod_values)
        system.ensure_config_map(self.api, POD_VALUES, kept)

    def find_charts(self, desired: DesiredCluster, workload: Workload) -> Charts | None:
        """Return the charts with the values of the cluster's template, or None if it gets the present ones."""
        if not should_keep_values(desired, workload, self.settings.start_digest):
            return None
        digest = workload.template.settings_digest
        if digest not in self._charts and (stored := self._read_all().get(digest)):
            earlier = self.settings.with_pod_values(json.loads(stored))
            # The digest also covers the backup store, whose earlier keys are neither kept nor renewed.
            if earlier.start_digest == digest and earlier.has_fixed_store_key == self.settings.has_fixed_store_key:
                self._charts[digest] = Charts(earlier)
        return self._charts.get(digest)

    def _read_all(self) -> Mapping[str, str]:
        config_map = self.api.get(CONFIG_MAP, SYSTEM, POD_VALUES) or {}
        return config_map.get("data") or {}
