"""Processes as an assistant's tools, when names collide and clusters fail. tests/e2e/test_flowctl.py starts one."""

import asyncio
import json
import re

import pytest

ID = "00000000-0000-4000-8000-000000000001"


def tool(name, process_id="refund", **members):
    start = {"process_id": process_id, "definition_key": "1", "version": 1, "element_id": "start"}
    return {"name": name, "properties": {}, **start, "message_name": "m", "other_process_ids": [], **members}


def listing(*items):
    return 200, {"items": list(items)}


def cluster(name, **members):
    return {"id": ID, "name": name, "phase": "healthy", "lifecycle": "running", "is_asleep": False, **members}


def talk(api, conversation, **options):
    from mcp import Client  # noqa: PLC0415 - it would slow every collection of tests

    from flowplane_client.assistant.server import build_server  # noqa: PLC0415

    async def run():
        async with Client(build_server(api, allows_changes=True, allows_variables=False, **options)) as session:
            return await conversation(session)

    return asyncio.run(run())


def list_tools(api, **options):
    return {it.name: it for it in talk(api, lambda session: session.list_tools(), **options).tools}


def test_no_process_takes_the_name_of_another_tool_or_one_that_assistants_refuse(api, server):
    names = "apply_change", "twin", "twin", "shop.refund", "long" * 25
    server.answers.append(listing(*(tool(name, f"p{number}") for number, name in enumerate(names))))

    tools = list_tools(api, clusters=[ID])

    offered = [name for name, it in tools.items() if it.description.startswith("Preview starting the process")]
    assert [re.sub("_[0-9a-f]{8}$", "_*", it) for it in offered] == [
        *("apply_change_*", "twin_*", "twin_*", "shop_refund", "long" * 16)
    ]
    assert "change_id" in tools["apply_change"].input_schema["properties"]


def test_listing_wakes_no_cluster_and_outlasts_one_that_refuses(api, server, caplog):
    clusters = cluster("asleep", is_asleep=True), cluster("off", phase="suspended"), cluster("old")
    server.answers += [listing(*clusters), listing(cluster("old")), (409, {"detail": "Upgrade it."})]

    assert "preview_start" in list_tools(api)
    assert "The processes of old are not offered. Upgrade it." in caplog.text


@pytest.mark.parametrize(
    ("answers", "cause"),
    [
        ([listing(tool("refund", definition_key="2"))], "Nothing was started"),
        ([listing(tool("refund")), (200, {"instance_keys": []})], "has started no instance"),
    ],
)
def test_a_start_that_a_deployment_has_overtaken_is_an_error(api, server, answers, cause):
    server.answers += [listing(tool("refund")), listing(tool("refund")), *answers]

    async def start(session):
        await session.list_tools()
        change = json.loads((await session.call_tool("refund", {"cluster": ID})).content[0].text)
        return await session.call_tool("apply_change", {it: change[it] for it in ("change_id", "summary")})

    result = talk(api, start, clusters=[ID])

    assert result.is_error
    assert cause in result.content[0].text
