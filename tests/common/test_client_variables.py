from common.client_variables import CLIENT_VARIABLES
from flowplane_client.environment import VARIABLES


def test_they_are_those_that_flowctl_reads():
    assert VARIABLES.keys() == CLIENT_VARIABLES
