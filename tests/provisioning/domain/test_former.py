"""No import checks the hooks' names, so this does."""

import pytest

from provisioning.domain.former import FormerHook, find_hook


@pytest.mark.parametrize("hook", FormerHook)
def test_a_hook_names_a_function_of_the_package(hook):
    assert find_hook(hook).__module__.startswith("provisioning.former.")
