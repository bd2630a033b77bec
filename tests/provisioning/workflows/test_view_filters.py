"""The control plane checks filters itself, because earlier engines do not."""

import pytest

from common.errors import InvalidRequest
from provisioning.errors import NoView
from provisioning.workflows.filters import check_filter


def test_an_earlier_engine_gets_no_filter_that_it_would_misread_or_lacks():
    with pytest.raises(InvalidRequest, match="more than one condition"):
        check_filter("1.6.0", {"variable": ["id != A-1 and id != A-2"]}, "InstanceListQuery")
    with pytest.raises(NoView, match="Upgrade the cluster"):
        check_filter("1.6.0", {"message": "declined"}, "InstanceListQuery")
    check_filter("1.6.0", {"state": ["active"]}, "InstanceListQuery")
    with pytest.raises(NoView, match="only one"):
        check_filter("1.6.0", {"state": ["active", "ended"]}, "InstanceListQuery")
