"""Stands in for a chat model, so that the example runs without one. Its only argument is a port.

It speaks OpenAI's chat API, but follows fixed rules and counts words as tokens. Without a port, it takes a free one.
It prints its endpoint.
"""

from __future__ import annotations

import json
import re
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

Json = dict[str, Any]


def call_tool(name: str, **arguments: object) -> Json:
    """Return an answer that asks for one tool."""
    function = {"name": name, "arguments": json.dumps(arguments)}
    return {"role": "assistant", "tool_calls": [{"id": f"call-{name}", "type": "function", "function": function}]}


def choose_answer(last: Json) -> Json:
    """Look the order up, ask a clerk, and report the decision."""
    if last["role"] == "user":
        number = re.search(r"\d+", last["content"])
        if number is None:
            return {"role": "assistant", "content": "Please send us the number of your order."}
        return call_tool("find_order", orderNumber=number[0])
    result = json.loads(last["content"])
    if "total" in result:
        return call_tool("ask_clerk", amount=result["total"])
    decision = "approved" if result["approved"] else "declined"
    return {"role": "assistant", "content": f"Your refund was {decision}."}


class ChatHandler(BaseHTTPRequestHandler):
    """Takes every request for one to /chat/completions."""

    def do_POST(self) -> None:
        """Answer the last message."""
        request = self.rfile.read(int(self.headers["content-length"]))
        answer = choose_answer(json.loads(request)["messages"][-1])
        choice = {"index": 0, "message": answer, "finish_reason": "tool_calls" if "tool_calls" in answer else "stop"}
        usage = {"prompt_tokens": len(request.split()), "completion_tokens": len(json.dumps(answer).split())}
        self.send_response(HTTPStatus.OK)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps({"choices": [choice], "usage": usage}).encode())


if __name__ == "__main__":
    with HTTPServer(("127.0.0.1", int(sys.argv[1]) if sys.argv[1:] else 0), ChatHandler) as server:
        sys.stdout.write(f"http://127.0.0.1:{server.server_port}/v1\n")
        sys.stdout.flush()
        server.serve_forever()
