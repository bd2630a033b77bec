"""Tests for the baselines of `tools.bench.k8s`."""

from __future__ import annotations

from uuid import uuid4

from tools.bench.k8s_sides.peers import desired_small
from tools.testbed import engine_image


def test_a_baseline_runs_a_release_whose_image_the_testbed_has():
    assert desired_small(uuid4(), "engines.test").release.version in engine_image.RELEASES
