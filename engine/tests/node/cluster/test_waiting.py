"""The tests' wait for a healthy cluster ends only when no node makes progress."""

import pytest
from tests.node.cluster.nodes import ObservedCluster

LOG_END = 9000


class ReadingNode:
    """Reads so many records between two looks at it."""

    def __init__(self, position, speed):
        self.position, self.speed = position, speed

    def status(self):
        self.position = min(self.position + self.speed, LOG_END)
        state = "serving" if self.position == LOG_END else "starting"
        return {"state": state, "nodes": [0, 1], "partitions": [{"leader": 0, "position": self.position}]}


class RestartingNode(ReadingNode):
    """Begins again before it has read the whole log."""

    def status(self):
        self.position %= 3 * self.speed
        return super().status()


class ImpatientCluster(ObservedCluster):
    """Each wait looks three times."""

    @property
    def running(self):
        return self.nodes

    def wait_until(self, condition):
        results = [condition() for _ in range(3)]
        assert results[-1], "Timed out."
        return results[-1]


def make_cluster(speed):
    return ImpatientCluster({0: ReadingNode(LOG_END, 0), 1: ReadingNode(0, speed)}, 1)


def test_it_outlasts_a_node_that_catches_up():
    assert make_cluster(speed=1000).wait_until_healthy() == {1: 0}


@pytest.mark.parametrize("speed", [0, 10])
def test_it_ends_if_a_node_hardly_advances(speed):
    with pytest.raises(AssertionError, match="Timed out"):
        make_cluster(speed).wait_until_healthy()


@pytest.mark.timeout(10)
def test_it_ends_if_a_node_begins_again_and_again():
    cluster = ImpatientCluster({0: ReadingNode(LOG_END, 0), 1: RestartingNode(0, 1000)}, 1)
    with pytest.raises(AssertionError, match="Timed out"):
        cluster.wait_until_healthy()
