"""Sends canaries through a REST connector and an AI agent, to a receiver that sends them back."""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer

_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="calling" isExecutable="true">
  <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="call"/>
  <serviceTask id="call"><extensionElements>
    <zeebe:taskDefinition type="io.camunda:http-json:1"/>
    <zeebe:ioMapping>
      <zeebe:input target="method" source="POST"/>
      <zeebe:input target="url" source="http://127.0.0.1:{port}/{text}"/>
      <zeebe:input target="body" source="{text}"/>
    </zeebe:ioMapping>
    <zeebe:taskHeaders><zeebe:header key="resultVariable" value="result"/></zeebe:taskHeaders>
  </extensionElements></serviceTask>
</process></definitions>"""
_AGENT = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
  xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><process id="calling" isExecutable="true">
  <startEvent id="start"/><sequenceFlow id="flow" sourceRef="start" targetRef="agent"/>
  <adHocSubProcess id="agent"><extensionElements>
    <zeebe:taskDefinition type="io.camunda.agenticai:aiagent-job-worker:1"/>
    <zeebe:adHoc outputCollection="toolCallResults"
      outputElement="={{id: toolCall._meta.id, content: toolCallResult}}"/>
    <zeebe:ioMapping>
      <zeebe:input target="provider.openaiCompatible.endpoint" source="http://127.0.0.1:{port}/{text}"/>
      <zeebe:input target="provider.openaiCompatible.authentication.apiKey" source="{{{{secrets.{text}}}}}"/>
      <zeebe:input target="provider.openaiCompatible.model.model" source="{text}"/>
      <zeebe:input target="data.userPrompt.prompt" source="{text}"/>
      <zeebe:input target="agentContext"/>
    </zeebe:ioMapping>
  </extensionElements><task id="tool"/></adHocSubProcess>
</process></definitions>"""


class _Chat(BaseHTTPRequestHandler):
    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.server.received = self.headers["authorization"]
        message = {"content": f"You said {request['messages'][-1]['content']} with {self.server.received}"}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"choices": [{"message": message}]}).encode())


class _Echo(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        self.server.received = (self.path, body.decode())
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def call_with_secret(shop, name, value):
    """Send a stored secret's name and value in a URL and a body. Return the key of the instance, which then ends."""
    with HTTPServer(("127.0.0.1", 0), _Echo) as server:
        server.timeout, server.received = 120, ()
        shop.deploy(_MODEL.format(port=server.server_port, text=name + "/{{secrets." + name + "}}").encode())
        key = shop.start("calling")
        server.handle_request()
    assert [f"{name}/{value}" in it for it in server.received] == [True, True]
    return key


def chat_with_secret(shop, name, value):
    """Send a stored secret's name as a prompt, and its value as the key. Return the key of the instance."""
    with HTTPServer(("127.0.0.1", 0), _Chat) as server:
        server.timeout, server.received = 120, ""
        shop.deploy(_AGENT.format(port=server.server_port, text=name).encode())
        key = shop.start("calling")
        server.handle_request()
    assert server.received == f"Bearer {value}"
    return key
