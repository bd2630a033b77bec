"""A body may have members that this engine does not know, unless they ask for something."""

import pytest
from flowplane_engine.node.rest.bodies import Body, read_body
from flowplane_engine.protocol.refusals import Refused


def test_a_later_clients_unset_flag_is_ignored():
    assert read_body(b'{"laterFlag": false}', Body) == Body()


@pytest.mark.parametrize("name", ["allowOverrideAssignment", "assigned"])
def test_a_false_flag_of_tasklist_v1_is_refused_by_name(name):
    with pytest.raises(Refused) as refusal:
        read_body(b'{"%s": false}' % name.encode(), Body)

    assert name in refusal.value.detail
