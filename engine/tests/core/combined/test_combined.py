"""Generated models with combined features run as the reference interpreter says. See docs/develop/testing.md."""

import os
import re
from pathlib import Path

import pytest
from tests.core.combined.comparison import check_seed
from tests.core.combined.features import check_features
from tests.reference import interpreter

# In the last two seeds, a migration moves a token to another flow of its join, and a modification enters a subprocess
# with input mappings.
QUICK_SEEDS = [*range(50), 172, 266]
ALL_SEEDS = [int(os.environ["MODEL_SEED"])] if os.environ.get("MODEL_SEED") else range(10_000)
# Every run of the quick tests collects all cases, so a case has many seeds.
BATCH_SIZE = 100


@pytest.mark.parametrize("seed", QUICK_SEEDS)
def test_an_instance_runs_as_the_reference_interpreter_says(seed):
    check_seed(seed)


@pytest.mark.chaos
@pytest.mark.parametrize("first", range(0, len(ALL_SEEDS), BATCH_SIZE))
def test_many_instances_run_as_the_reference_interpreter_says(first):
    for seed in ALL_SEEDS[first : first + BATCH_SIZE]:
        check_seed(seed)


def test_the_quick_seeds_reach_every_feature():
    checks = {(feature, bool(is_present)) for seed in QUICK_SEEDS for feature, is_present in check_features(seed)}

    assert sorted(feature for feature, _ in checks if (feature, True) not in checks) == []


def test_the_reference_interpreter_imports_nothing_from_the_engine():
    for path in Path(interpreter.__file__).parent.glob("*.py"):
        assert not re.search(r"flowplane_engine|(from|import) tests(?!\.reference\.)", path.read_text()), path.name
