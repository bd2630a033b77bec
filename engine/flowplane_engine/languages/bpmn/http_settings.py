"""Reads the settings of REST connectors and webhooks, and finds those that cannot be carried out."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.connector_expressions import compile_expression
from flowplane_engine.languages.feel import EvaluationError

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from flowplane_engine.languages.bpmn.document import XmlElement

REST_TYPE: Final = "io.camunda:http-json:1"
WEBHOOK_TYPE: Final = "io.camunda:webhook:1"
REST_AUTHENTICATIONS: Final = ("noAuth", "basic", "bearer", "apiKey", "oauth-client-credentials-flow")
DOCUMENT_FUNCTION: Final = "camunda.function.type"
HMAC_ALGORITHMS: Final = ("sha1", "sha256", "sha512")

_EARLIER_NAMES: Final = {"variableMapping": "resultExpression", "authorizationType": "auth.type"}
_REQUIRED: Final = {
    "NONE": (),
    "BASIC": ("auth.username", "auth.password"),
    "APIKEY": ("auth.apiKey", "auth.apiKeyLocator"),
    "JWT": ("auth.jwt.jwkUrl",),
}
_GUARDS: Final = {
    *("auth.type", "shouldValidateHmac", *(name for names in _REQUIRED.values() for name in names)),
    *(f"auth.jwt.{it}" for it in ("issuer", "audience", "permissionsExpression", "requiredPermissions")),
    *(f"hmac{it}" for it in ("Secret", "Header", "Algorithm", "Scopes")),
}
_EXPRESSIONS: Final = (
    *("activationCondition", "auth.apiKeyLocator", "auth.jwt.permissionsExpression"),
    *(
        f"{it}Expression"
        for it in ("result", "correlationKey", "messageId", "response", "responseBody", "verification")
    ),
)
_KNOWN: Final = {
    *("type", "subtype", "context", "method", "resultVariable", "messageTtl", "correlationRequired"),
    *("consumeUnmatchedEvents", "synchronousResponse", *_GUARDS, *_EXPRESSIONS),
}


def read_webhook(xml: XmlElement) -> dict[str, str] | None:
    """Return an element's settings that are not empty, by today's names without "inbound.", if it is a webhook."""
    properties = {name: it for name, it in document.read_properties(xml).items() if it not in ("", "=")}
    if properties.get("inbound.type") != WEBHOOK_TYPE:
        return None
    # A team's own properties have no prefix either.
    names = {it: it.removeprefix("inbound.") for it in properties if it.startswith(("inbound.", "auth."))}
    names = {it: it for it in properties if it in _KNOWN} | names
    return {_EARLIER_NAMES.get(name, name): properties[it] for it, name in names.items()}


def find_message_reference(xml: XmlElement) -> str:
    """Return the id of the message that an event or a receive task waits for, or ""."""
    definition = document.child(xml, "messageEventDefinition")
    return document.reference(xml if definition is None else definition, "messageRef")


def starts_process(xml: XmlElement) -> bool:
    """Return whether an element is a start event of a whole process."""
    return document.kind(xml) == "startEvent" and document.kind(xml.getparent()) == "process"


def read_hmac_algorithm(settings: Mapping[str, str]) -> str:
    """Return its name as `hashlib` spells it."""
    return settings.get("hmacAlgorithm", "sha256").lower().replace("_", "").replace("-", "")


def list_webhook_faults(xml: XmlElement, settings: Mapping[str, str]) -> Iterator[str]:
    """Yield why a webhook has to refuse all requests. Each text follows "it"."""
    kind, hmac = settings.get("auth.type", "NONE").upper(), settings.get("shouldValidateHmac", "disabled")
    guards = {name for name in settings if any(word in name.lower() for word in ("auth", "hmac", "jwt", "secret"))}
    required = ["context", *_REQUIRED.get(kind, ())]
    required += ["auth.type"] if any(it.startswith("auth.") for it in guards) else []
    required += ["shouldValidateHmac"] if "hmacSecret" in guards else []
    required += ["hmacSecret", "hmacHeader"] if hmac == "enabled" else []
    required += [] if starts_process(xml) else ["correlationKeyExpression"]
    yield from (f"lacks the setting {name}" for name in required if name not in settings)
    yield from (f"has the unknown authentication setting {name[:100]}" for name in sorted(guards - _GUARDS))
    if kind not in _REQUIRED:
        yield f"has the unknown authentication {kind[:100]!r}"
    if hmac != "disabled" and (hmac != "enabled" or read_hmac_algorithm(settings) not in HMAC_ALGORITHMS):
        yield "has an unknown kind of HMAC"
    if hmac == "enabled" and "TIMESTAMP" in settings.get("hmacScopes", "").upper():
        yield "has the HMAC scope TIMESTAMP, which this engine lacks"
    if not starts_process(xml) and not find_message_reference(xml):
        yield "waits for no message"
    yield from _list_unreadable(settings, _EXPRESSIONS)


def list_unsupported(xml: XmlElement) -> Iterator[str]:
    """Yield what an element asks of these two connectors in vain. Each text follows the element's name."""
    if (settings := read_webhook(xml)) is not None:
        yield from (f"refuses all requests, because it {fault}" for fault in list_webhook_faults(xml, settings))
        yield from (f"has the unknown setting {name[:100]}" for name in sorted(settings.keys() - _KNOWN))
    job = document.extension(xml, "taskDefinition")
    if job is None or document.attribute(job, "type") != REST_TYPE:
        return
    faults = list(list_unreadable_headers(xml))
    for mapping in document.extensions(xml, "ioMapping", "input"):
        target, text = document.attribute(mapping, "target"), document.attribute(mapping, "source")
        if target == "authentication.type" and text[:1] not in ("", "=") and text not in REST_AUTHENTICATIONS:
            faults.append(f"has the unknown authentication {text[:100]!r}")
        if target == "url" and not text.strip():
            faults.append("has no URL")
        if DOCUMENT_FUNCTION in text:
            faults.append(f"uses {DOCUMENT_FUNCTION}, which this engine lacks")
        if target.startswith("clientTls") and text:
            faults.append("has a client certificate, which this engine does not send")
    yield from (f"will get an incident, because it {fault}" for fault in dict.fromkeys(faults))


def list_unreadable_headers(xml: XmlElement) -> Iterator[str]:
    """Yield the faults of the expressions that a connector evaluates for its job. Each text follows "it"."""
    headers = {it.get("key", ""): it.get("value", "") for it in document.extensions(xml, "taskHeaders", "header")}
    return _list_unreadable(headers, ("resultExpression", "errorExpression"))


def _list_unreadable(settings: Mapping[str, str], names: tuple[str, ...]) -> Iterator[str]:
    for name in names:
        try:
            compile_expression(settings.get(name, ""))
        except EvaluationError as error:
            yield f"has an unreadable {name}: {error}"
