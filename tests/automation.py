"""Logins, trust rules and webhooks for tests."""

import time

from django.conf import settings
from joserfc import jwt
from joserfc.jwk import ECKey

from provisioning.services import trust_rules
from tenants.services import device_codes
from tenants.services.webhooks.subscriptions import create_webhook

KEY = ECKey.generate_key(parameters={"kid": "first"})
SUBJECT = "system:serviceaccount:shop:worker"
RULE = {"issuer": "https://issuer.test", "claims": {"sub": SUBJECT}, "jwks": {"keys": [KEY.as_dict(private=False)]}}
WEBHOOK = {"name": "on-call", "url": "https://receiver.test/hidden-path", "events": ["operation.failed"]}


def outside_token(key=KEY, alg="ES256", **changes):
    """Return a token that `RULE` accepts. None removes a claim."""
    claims = {"iss": RULE["issuer"], "aud": [settings.API_URL], "sub": SUBJECT, "exp": time.time() + 300} | changes
    return jwt.encode({"alg": alg, "kid": key.kid}, {name: it for name, it in claims.items() if it is not None}, key)


def make_login(person):
    _, code = device_codes.start(scopes=(), source_address="192.0.2.1")
    return device_codes.confirm(actor=person.actor, request=device_codes.find_request(person.actor, code))


def make_rule(person, credential):
    return trust_rules.add_rule(
        actor=person.actor, credential_id=credential.pk, cluster_id=credential.audience_id, **RULE
    )


def make_webhook(person, **fields):
    """Return a webhook with an empty queue."""
    webhook, _ = create_webhook(actor=person.actor, **WEBHOOK | fields)
    webhook.deliveries.all().delete()
    return webhook
