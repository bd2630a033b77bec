"""A leader that checked a large table on its own thread would be replaced before it could store the table."""

import asyncio
import threading
from unittest.mock import Mock

import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.tables import files
from flowplane_engine.languages.dmn.reader import read_file, restore_file
from flowplane_engine.node.gateway.calls.deployments import deploy_resources
from flowplane_engine.node.gateway.grpc_messages.deployments import Deployment
from tests.languages.dmn.build import DISCOUNT, decision, decisions, literal


@pytest.mark.parametrize(("padding", "is_in_own_thread"), [(0, True), (600_000, False)])
def test_a_table_is_checked_once_and_a_large_one_in_another_thread(monkeypatch, padding, is_in_own_thread):
    async def submit(command, *arguments, **options):
        return command(*arguments, **options)

    threads = []
    monkeypatch.setattr(
        files, "read_file", lambda *it, **options: threads.append(threading.get_ident()) or read_file(*it, **options)
    )
    partition = Mock(take_turn=lambda _: asyncio.sleep(0), engine=Engine(), host=StaticHost(), submit=submit)
    partition.handler_values = {}
    request = Deployment([("a.dmn", DISCOUNT + b" " * padding)])
    for _ in range(2):
        assert asyncio.run(deploy_resources.handler(partition, request)).models[0].version == 1
    assert [it == threading.get_ident() for it in threads] == [is_in_own_thread]


def test_versions_of_a_large_file_share_only_their_logic():
    xml = decisions(decision("a", literal("1")), " " * 200_000, decision("b", literal("a"), ["a"]))
    first, second = restore_file(xml), restore_file(xml)
    first.key = first.decisions[0].key = 7
    required, decided = second.decisions
    assert (second.key, required.key, decided.required, decided.file) == (0, 0, [required], second)
    assert required.logic is first.decisions[0].logic
