"""Takes disks away from a cluster, and continues without them."""

import json

CONTINUING = 16
KILLED_BEFORE_RENAMING = """
import os, runpy, sys
def audit(event, arguments):
    if event == "os.rename" and {part!r} in str(arguments):
        os.kill(os.getpid(), 9)
sys.addaudithook(audit)
runpy.run_module("flowplane_engine", run_name="__main__")
"""


def take_disks(cluster, *node_ids):
    for node_id in node_ids:
        server = cluster.nodes[node_id].log_server()
        cluster.kill_machine(node_id)
        server.wait(60)
        cluster.nodes[node_id].folder.rename(cluster.folder / f"lost-{node_id}")


def wait_for_refusal(cluster, next_node):
    """Return the loss, once every node reports it."""

    def refuses(node):
        status = node.status()
        is_blocked = (status["state"], status["reason"]) == ("blocked", "majority_lost")
        return is_blocked and status["data_loss"]["next_node"] == next_node and status["data_loss"]

    return [cluster.wait_until(lambda node=node: refuses(node)) for node in cluster.nodes.values()][-1]


def ask_to_continue(node, query=""):
    status, body = node.request(f"/continue{query}", "POST")
    return status, json.loads(body)


def decide_to_continue(cluster, node_id, query=""):
    def ask():
        status, answer = ask_to_continue(cluster.nodes[node_id], query)
        return status == 200 and answer

    answer = cluster.wait_until(ask)
    assert answer["node_id"] == node_id
    assert cluster.nodes[node_id].wait() == CONTINUING
    return answer
