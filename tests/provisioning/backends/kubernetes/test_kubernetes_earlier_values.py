"""A region's earlier pod values are combined with its present other values."""

import json
from dataclasses import replace

from tests.provisioning.backends import kubernetes_objects as single


def test_only_the_values_that_shape_a_pod_are_taken_from_the_earlier_settings():
    earlier_values = {"podLabels": {"team": "a"}, "size": {"cpuMillis": 500}, "edge": {"kind": "none"}}
    present_values = {
        "scheduling": {"nodeSelector": {"pool": "second"}},
        "backupStore": {"existingSecret": "second", "network": {"port": 443}},
        "edge": {"kind": "nodePort"},
    }
    earlier = replace(single.SETTINGS, values=earlier_values, image="first.test/engine")
    present = replace(single.SETTINGS, values=present_values, image="second.test/engine")

    combined = present.with_pod_values(json.loads(json.dumps(earlier.pod_values)))

    assert combined.values == {
        "podLabels": {"team": "a"},
        "size": {"cpuMillis": 500},
        "backupStore": {"network": {"port": 443}},
        "edge": {"kind": "nodePort"},
    }
    assert (combined.image, combined.start_digest) == ("first.test/engine", earlier.start_digest)
    assert present.values["backupStore"]["existingSecret"] == "second"
