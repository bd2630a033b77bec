"""What an engine's pod needs of a machine. Pure."""

from __future__ import annotations

import json
import sys
from dataclasses import dataclass

from provisioning.backends.kubernetes.objects.kinds import Object
from provisioning.backends.kubernetes.objects.places import require_terms, required_terms
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.objects.quantities import to_mib, to_millicores


@dataclass(frozen=True, slots=True, order=True)
class Size:
    """What a pod requests."""

    memory_mib: int = 0
    cpu_millis: int = 0

    @classmethod
    def of(cls, template: Object) -> Size:
        """Read an engine's pod template."""
        requests = Pod(template).requests
        return cls(to_mib(requests.get("memory", "0")), to_millicores(requests.get("cpu", "0")))

    def covering(self, other: Size) -> Size:
        """Return the least size that has room for either of the two."""
        return Size(max(self.memory_mib, other.memory_mib), max(self.cpu_millis, other.cpu_millis))


def read_scheduling(template: Object) -> str:
    """Return the fields that limit a pod to some machines, as JSON. Thousands of pods share one string."""
    spec = template.get("spec") or {}
    fields = {name: spec[name] for name in ("nodeSelector", "tolerations") if spec.get(name)}
    return sys.intern(json.dumps(require_terms(fields, required_terms(spec)), sort_keys=True))
