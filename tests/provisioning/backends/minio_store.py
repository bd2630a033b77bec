"""MinIO, which enforces policies, with a web identity provider and a container's credentials service."""

import json
import subprocess
import threading
import time
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa

from common.errors import Temporary
from embedded.home import locate
from embedded.installing.conda import provide_prefix
from provisioning.backends.engine.stores.key_scope import issue_key
from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from tests.waiting import wait_until
from tools.scratch import free_port


@contextmanager
def _serving(documents):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(documents[self.path]).encode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@contextmanager
def served_minio(folder, address="127.0.0.1", *, port=0, secret="of-the-tests"):
    """Yield the `store`, a `token_file`, and the `documents` that are served at `url`."""
    key, token_file, listen = (
        rsa.generate_private_key(65537, 2048),
        folder / "token",
        f"{address}:{port or free_port()}",
    )
    store = BackupStore(f"http://{listen}", "us-east-1", "scoped", "tests", secret, master_keys=("m",))
    public = jwt.algorithms.RSAAlgorithm.to_jwk(key.public_key(), as_dict=True)
    documents = {"/keys": {"keys": [{**public, "kid": "1"}]}}

    def is_ready():
        with suppress(Temporary):
            StoreClient(store).ensure_bucket()
            return issue_key(store, "ready", 1)
        return None

    with _serving(documents) as url:
        documents["/openid"] = {"issuer": url, "jwks_uri": f"{url}/keys"}
        claims = {"iss": url, "sub": "pod", "aud": "store", "policy": "readwrite", "exp": int(time.time()) + 3600}
        token_file.write_text(jwt.encode(claims, jwt.Key.load(key, "RS256"), "RS256", {"kid": "1"}) + "\n")
        options = {"ROOT_USER": store.access_key, "ROOT_PASSWORD": store.secret_key, "UPDATE": "off", "BROWSER": "off"}
        options |= {"IDENTITY_OPENID_CONFIG_URL": f"{url}/openid", "IDENTITY_OPENID_CLIENT_ID": "store"}
        program = provide_prefix(locate().cache, "minio") / "bin" / "minio"
        with subprocess.Popen(
            [program, "server", "--quiet", "--address", listen, folder / "minio"],
            env={"HOME": str(folder), **{f"MINIO_{name}": value for name, value in options.items()}},
        ) as server:
            try:
                wait_until(is_ready)
                yield SimpleNamespace(store=store, token_file=token_file, documents=documents, url=url)
            finally:
                server.kill()
