"""A region's earlier pod values are combined with its present other values."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from provisioning.backends.kubernetes.earlier_values import EarlierValues
from provisioning.backends.kubernetes.objects.names import SETTINGS_DIGEST
from provisioning.backends.kubernetes.workload import Workload
from tests.charts.cases import CHART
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


@pytest.mark.parametrize(
    ("values", "is_kept"), [({"podLabels": {"team": "a"}}, True), ({"backupStore": {"existingSecret": "key"}}, False)]
)
def test_earlier_values_are_not_kept_if_their_pods_would_lose_the_store_key(values, is_kept):
    earlier = replace(single.SETTINGS, chart=CHART)
    stateful_set = single.workload() | {"status": {"replicas": 1}}
    stateful_set["spec"]["template"]["metadata"]["annotations"][SETTINGS_DIGEST] = earlier.start_digest
    api = SimpleNamespace(get=lambda *_: {"data": {earlier.start_digest: json.dumps(earlier.pod_values)}})
    earlier_values = EarlierValues(api, replace(earlier, values={**earlier.values, **values}))
    on_trial = replace(single.DESIRED, tried_settings=earlier.start_digest)

    assert (earlier_values.find_charts(on_trial, Workload(stateful_set)) is not None) is is_kept
