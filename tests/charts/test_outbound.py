"""An engine in a pod reads Kafka, and sends events and traces, in a private network that its operator has opened."""

import asyncio
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from django.conf import settings
from pyzeebe.proto import gateway_pb2

from provisioning.backends.engine.view import ViewClient
from tests.charts.installations import POD, prepare_installation
from tests.kafka import starting_kafka
from tests.kubernetes import eventually
from tests.provisioning.backends.kubernetes_harness import node_address
from tests.provisioning.backends.tokens import Issuer

pytestmark = [pytest.mark.kubernetes, pytest.mark.chaos, pytest.mark.timeout(900)]

PROCESS = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL">
  <message id="message" name="paid"/>
  <process id="receipt" isExecutable="true">
    <startEvent id="start"><messageEventDefinition messageRef="message"/></startEvent>
  </process>
</definitions>"""


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.spans += json.loads(self.rfile.read(int(self.headers["content-length"])))
        self.send_response(202)
        self.end_headers()


@pytest.fixture
def collector(kubernetes):
    with ThreadingHTTPServer((node_address(kubernetes), 0), Receiver) as server:
        server.spans = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


async def create_topics(address, *names):
    admin = AIOKafkaAdminClient(bootstrap_servers=address)
    await admin.start()
    await admin.create_topics([NewTopic(name, 1, 1) for name in names])
    await admin.close()


async def pay(address, trace):
    async with AIOKafkaProducer(bootstrap_servers=address) as producer:
        await producer.send_and_wait("in", b"{}", headers=[("traceparent", f"00-{trace}-{'1' * 16}-01".encode())])


async def await_event(address, instance_key):
    async with AIOKafkaConsumer("out", bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        while (event := json.loads((await asyncio.wait_for(consumer.getone(), 120)).value))["subject"] != instance_key:
            pass
        return event


def test_a_kafka_record_starts_an_instance_whose_event_and_trace_come_back(kubernetes, helm, collector):
    host = node_address(kubernetes)
    with starting_kafka(host) as await_kafka, prepare_installation(kubernetes, helm, Issuer()) as installation:
        installation.apply(
            extraEnv=[{"name": "FLOWPLANE_ENGINE_WEBHOOK_NETWORKS", "value": f"{host}/32"}],
            networkPolicy={"extraEgress": [{"to": [{"ipBlock": {"cidr": f"{host}/32"}}]}]},
        )
        installation.wait()
        with installation.client() as client:
            client.call("DeployResource", resources=[gateway_pb2.Resource(name="receipt.bpmn", content=PROCESS)])
        view = ViewClient(installation.address, authority=settings.CA_CERT_FILE.read_text())
        audience = f"{installation.values['cluster']['audience']}/view"
        token = installation.issuer.token(audience, scope="workflows:read workflows:write")

        def create(path, **body):
            response = view.request("POST", path, token=token, body=json.dumps(body).encode())
            assert response.status == 200, response.content

        address = await_kafka()
        asyncio.run(create_topics(address, "in", "out"))
        kafka = {"bootstrap_servers": address, "tls": False}
        assert eventually(lambda: view.request("GET", "exports", token=token).status == 200)
        create(
            "exports", kind="traces", destination={"url": f"http://{host}:{collector.server_port}", "format": "zipkin"}
        )
        create("exports", kind="events", types=["instance.completed"], destination={"kafka": kafka, "topic": "out"})
        create("sources", kind="messages", topics=["in"], start="earliest", kafka=kafka, message={"name": "paid"})

        def check_payment(trace):
            asyncio.run(pay(address, trace))
            assert eventually(lambda: any(span["traceId"] == trace for span in collector.spans))
            (key,) = {span["tags"]["bpmn.instance.key"] for span in collector.spans if span["traceId"] == trace}
            assert asyncio.run(await_event(address, key))["type"] == "flowplane.instance.completed"

        check_payment("a" * 32)
        installation.namespace.delete_pod(POD)
        installation.wait()
        check_payment("b" * 32)
