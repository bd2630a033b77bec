"""Scoped keys for a bucket with a customer's KMS key. Amazon cannot run locally, so a mock on loopback stands in."""

import json
import os
from dataclasses import replace
from fnmatch import fnmatch
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import parse_qsl, urlsplit

import pytest

from common.errors import Temporary
from provisioning.backends.engine.stores import identity, key_scope
from provisioning.backends.engine.stores.store import BackupStore

ROLE = "arn:aws:iam::123456789012:role/engines"
POD_KEY = {"AccessKeyId": "own", "SecretAccessKey": "b", "Token": b"null".hex(), "Expiration": "2999-01-01T00:00:00Z"}
KMS_ACTIONS = {"GET": "kms:Decrypt", "PUT": "kms:GenerateDataKey"}


class Amazon(BaseHTTPRequestHandler):
    """STS and an empty bucket. A session's token is its policy in hex, which every request is checked against."""

    def respond(self):
        url = urlsplit(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        query = dict(parse_qsl(url.query) + parse_qsl(body))
        if url.path == "/pod-identity":
            status, xml = 200, json.dumps(POD_KEY)
        elif "Action" in query:
            status, xml = self.issue_key(query)
        else:
            status, xml = self.use_bucket(url.path[1:], query)
        self.send_response(status)
        self.send_header("Content-Type", "application/xml")
        self.end_headers()
        self.wfile.write(xml.encode())

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = respond  # noqa: N815

    def issue_key(self, query):
        policy = query.get("Policy", "null")
        if not query.get("RoleArn"):
            return 400, "<Error><Code>ValidationError</Code></Error>"
        if self.server.refused_text and self.server.refused_text in policy:
            return 400, "<Error><Code>PackedPolicyTooLarge</Code></Error>"
        key = (
            "<AccessKeyId>a</AccessKeyId><SecretAccessKey>b</SecretAccessKey>"
            f"<SessionToken>{policy.encode().hex()}</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>"
        )
        result = f"{query['Action']}Result"
        return 200, f"<Response><{result}><Credentials>{key}</Credentials></{result}></Response>"

    def use_bucket(self, path, query):
        is_object = "/" in path
        actions = {"GET": "s3:GetObject" if is_object else "s3:ListBucket", "PUT": "s3:PutObject"}
        needed = [(actions.get(self.command), f"arn:{self.server.partition}:s3:::{path}")]
        if is_object and self.server.has_kms_key:
            needed.append((KMS_ACTIONS.get(self.command), "key"))
        context = {"s3:prefix": query.get("prefix", ""), "kms:ViaService": f"s3.{self.server.region}.amazonaws.com"}
        policy = json.loads(bytes.fromhex(self.headers["X-Amz-Security-Token"]))
        if policy and not all(allows(policy, action, resource, context) for action, resource in needed):
            return 403, "<Error><Code>AccessDenied</Code></Error>"
        if is_object and self.command == "GET":
            return 404, "<Error><Code>NoSuchKey</Code></Error>"
        return 200, "<Result><Name>backups</Name></Result>"


def allows(policy, action, resource, context):
    def applies(statement):
        conditions = [pair for tests in statement.get("Condition", {}).values() for pair in tests.items()]
        is_met = all(fnmatch(context.get(name, ""), pattern) for name, (pattern,) in conditions)
        return is_met and action in statement["Action"] and fnmatch(resource, statement["Resource"][0])

    return {it["Effect"] for it in policy["Statement"] if applies(it)} == {"Allow"}


@pytest.fixture
def amazon(monkeypatch, tmp_path):
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    (tmp_path / "token").write_text("token")
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("AWS_ROLE_ARN", ROLE)
    monkeypatch.setattr(key_scope, "_probes", {})
    monkeypatch.setattr(BackupStore, "is_amazon", True)
    with ThreadingHTTPServer(("127.0.0.1", 0), Amazon) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        server.partition = "aws"
        server.region = "eu-west-1"
        server.has_kms_key = True
        server.refused_text = ""
        server.store = BackupStore(url, server.region, "backups", sts_endpoint=url)
        Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()
    identity.shared_provider.cache_clear()


@pytest.mark.parametrize("role_arn", ["", ROLE])
def test_a_scoped_key_uses_the_kms_key_but_only_through_s3(amazon, role_arn):
    store = replace(amazon.store, role_arn=role_arn)
    assert key_scope.find_scope(store).hours
    key, _ = key_scope.issue_key(store, "folder", 1)
    assert not allows(json.loads(bytes.fromhex(key.session_token)), "kms:Decrypt", "key", {})


def test_govcloud_has_its_own_resource_names(amazon):
    amazon.partition = "aws-us-gov"
    amazon.region = "us-gov-west-1"
    assert key_scope.find_scope(replace(amazon.store, region=amazon.region)).hours


def test_a_bucket_without_a_kms_key_needs_no_room_for_it_in_the_policy(amazon):
    amazon.has_kms_key = False
    amazon.refused_text = "kms:"
    assert key_scope.find_scope(amazon.store).hours


@pytest.mark.parametrize(("refused_text", "cause"), [("kms:", "kms:GenerateDataKey"), ("s3:", "PackedPolicyTooLarge")])
def test_engines_never_get_flowplanes_key_because_their_own_does_not_work(amazon, refused_text, cause):
    amazon.refused_text = refused_text
    with pytest.raises(Temporary, match=cause):
        key_scope.find_scope(amazon.store)


def test_with_pod_identity_engines_get_a_scoped_key_or_none(amazon, monkeypatch, tmp_path):
    monkeypatch.delenv("AWS_WEB_IDENTITY_TOKEN_FILE")
    monkeypatch.delenv("AWS_ROLE_ARN")
    monkeypatch.setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", f"{amazon.store.endpoint}/pod-identity")
    monkeypatch.setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", str(tmp_path / "token"))
    with pytest.raises(Temporary, match=r"backupStore\.roleArn"):
        key_scope.find_scope(amazon.store)
    assert key_scope.find_scope(replace(amazon.store, role_arn=ROLE)).hours
