"""An issuer of access tokens for tests, with a file of its public keys."""

import json
import time

from joserfc import jwt
from joserfc.jwk import ECKey, RSAKey

AUDIENCE = "4d8b7f1e-0000-4000-8000-00000000c0de/1"
ISSUER = "https://flowplane.example.com"


def make_key(kid="first", algorithm="RS256"):
    parameters = {"kid": kid, "use": "sig", "alg": algorithm}
    return RSAKey.generate_key(2048, parameters) if algorithm == "RS256" else ECKey.generate_key("P-256", parameters)


class Issuer:
    def __init__(self, path, key=None):
        self.path = path
        self.keys = [key or make_key()]
        self.publish()

    def publish(self, **members):
        """Replace the file in one step, as the control plane does."""
        document = {"keys": [key.as_dict(private=False) for key in self.keys], **members}
        temporary = self.path.with_suffix(".new")
        temporary.write_text(json.dumps(document))
        temporary.replace(self.path)

    def token(self, *, key=None, header=None, lifetime=600, **claims):
        """A token as the control plane issues it; a claim of None is left out."""
        key = key or self.keys[-1]
        now = int(time.time())
        content = {
            "iss": ISSUER,
            "sub": "fpc_client",
            "client_id": "fpc_client",
            "azp": "fpc_client",
            "aud": [AUDIENCE],
            "iat": now,
            "exp": now + lifetime,
            "jti": "0123456789abcdef",
            "sid": "42",
            **claims,
        }
        content = {name: value for name, value in content.items() if value is not None}
        algorithm = "ES256" if isinstance(key, ECKey) else "RS256"
        header = {"alg": algorithm, "kid": key.as_dict(private=False)["kid"], "typ": "JWT", **(header or {})}
        return jwt.encode({k: v for k, v in header.items() if v is not None}, content, key, algorithms=[header["alg"]])
