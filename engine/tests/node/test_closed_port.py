"""What a node reports before it listens."""

from unittest.mock import Mock

from flowplane_engine.core.records.freeze import Freeze
from flowplane_engine.node.moves.client_port import ClientPort
from flowplane_engine.node.moves.freeze_keeper import FreezeKeeper
from flowplane_engine.node.settings import read_settings


def test_a_node_that_restarts_after_a_move_has_its_address_and_is_not_frozen(tmp_path):
    settings = read_settings(["--data", str(tmp_path), "--listen", "127.0.0.1:19100"], {})
    node = Mock(is_ready=False, freeze=Mock(current=Freeze(5, is_lifted=True), sealed_for=0))

    keeper = FreezeKeeper(node, ClientPort(Mock(port=0), node, settings), Mock(), settings)

    assert keeper.describe() == {"sealed_for": 0, "is_sealed": False}
    assert node.address == ("127.0.0.1", 19100)
