"""SAML 2.0's browser profile: a redirected request, and a posted answer of which only the signed part is read."""

# The XML libraries are imported on first use, so that no process starts more slowly.
# ruff: noqa: PLC0415

from __future__ import annotations

import re
import zlib
from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding
from django.utils import timezone
from django.utils.html import format_html

from common.errors import InvalidRequest
from tenants.errors import SignInRefused
from tenants.federation.claims import CLOCK_SKEW_SECONDS, Claims, values_of
from tenants.models import IdentityProvider

MAX_CERTIFICATES = 5
_SAML = "urn:oasis:names:tc:SAML:2.0"
_NS = {"a": f"{_SAML}:assertion", "p": f"{_SAML}:protocol", "m": f"{_SAML}:metadata"}
_NS["ds"] = "http://www.w3.org/2000/09/xmldsig#"
_ASSERTION = f"{{{_NS['a']}}}Assertion"
_ADDRESS_ATTRIBUTES = (
    *("email", "Email", "mail", "urn:oid:0.9.2342.19200300.100.1.3", "urn:oid:1.2.840.113549.1.9.1"),
    "http://schemas.xmlsoap.org/ws/2005/05/identity/claims/emailaddress",
)
# Microsoft Entra ID sends both by default, whatever its name ID is.
_PRINCIPAL_NAME_ATTRIBUTE = "http://schemas.xmlsoap.org/ws/2005/05/identity/claims/name"
_OBJECT_ID_ATTRIBUTE = "http://schemas.microsoft.com/identity/claims/objectidentifier"
_PERSISTENT = f"{_SAML}:nameid-format:persistent"
_POLICY = format_html('<NameIDPolicy Format="{}" AllowCreate="true"/>', _PERSISTENT)
_REQUEST = (
    '<AuthnRequest xmlns="{saml}:protocol" ID="_{state}" Version="2.0" IssueInstant="{now}" Destination="{target}" '
    'ProtocolBinding="{saml}:bindings:HTTP-POST" AssertionConsumerServiceURL="{callback}">'
    '<Issuer xmlns="{saml}:assertion">{entity}</Issuer>{policy}</AuthnRequest>'
)
_METADATA = (
    '<EntityDescriptor xmlns="{saml}:metadata" entityID="{entity}"><SPSSODescriptor AuthnRequestsSigned="false" '
    'WantAssertionsSigned="true" protocolSupportEnumeration="{saml}:protocol">'
    "<NameIDFormat>{saml}:nameid-format:persistent</NameIDFormat>"
    '<AssertionConsumerService Binding="{saml}:bindings:HTTP-POST" Location="{callback}" index="0"/>'
    "</SPSSODescriptor></EntityDescriptor>"
)


def build_metadata(provider: IdentityProvider) -> str:
    """Return Flowplane's own metadata, which a provider can import."""
    return _fill(_METADATA, provider)


def read_metadata(text: str) -> dict[str, str]:
    """Return the settings in a provider's metadata. Raises `InvalidRequest`."""
    try:
        root = _parse(re.sub(r"^[\s\ufeff]*(<\?xml[^>]*>)?", "", text).encode())
        (provider,) = _find(root, "//m:EntityDescriptor/m:IDPSSODescriptor")
        url, *_ = _find(provider, f"m:SingleSignOnService[@Binding='{_SAML}:bindings:HTTP-Redirect']/@Location")
    except ValueError:
        raise InvalidRequest(
            "Paste the XML that describes one identity provider, with a sign-in address for HTTP-Redirect.",
            field="metadata",
        ) from None
    keys = _find(provider, "m:KeyDescriptor[not(@use='encryption')]//ds:X509Certificate/text()")
    return {"issuer": _text(provider, "../@entityID"), "sign_in_url": url, "certificates": ",".join(keys)}


def clean_certificates(text: str) -> str:
    """Return certificates as PEM, however their lines were broken or framed. Raises `InvalidRequest`."""
    parts = re.split(r"-+(?:BEGIN|END) CERTIFICATE-+|,", re.sub(r"\\[rn]|\ufeff", "", text))
    try:
        found = [x509.load_der_x509_certificate(b64decode(part)) for part in parts if part.strip()]
    except ValueError, x509.InvalidVersion:
        found = []
    if not 0 < len(set(found)) <= MAX_CERTIFICATES:
        raise InvalidRequest(f"Give 1 to {MAX_CERTIFICATES} signing certificates in PEM format.", field="certificates")
    return "".join(it.public_bytes(Encoding.PEM).decode() for it in dict.fromkeys(found))


def describe_certificates(text: str) -> list[str]:
    """Return the start of each clean certificate's fingerprint, with its last day."""
    found = x509.load_pem_x509_certificates(text.encode()) if text else []
    return [f"SHA-256 {it.fingerprint(SHA256()).hex()[:16]}, until {it.not_valid_after_utc:%Y-%m-%d}" for it in found]


def build_request(provider: IdentityProvider, state: str) -> dict[str, str]:
    """Return the query that starts a sign-in."""
    now = f"{timezone.now():%Y-%m-%dT%H:%M:%SZ}"
    policy = _POLICY if provider.requests_persistent_id else ""
    request = _fill(_REQUEST, provider, state=state, now=now, target=provider.sign_in_url, policy=policy)
    return {"SAMLRequest": b64encode(zlib.compress(request.encode(), wbits=-15)).decode()}


def read_answer(provider: IdentityProvider, state: str, answer: dict[str, Any]) -> Claims:
    """Return the assertion's subject, address and attributes. Raises `SignInRefused`."""
    try:
        assertion = _signed_assertion(provider, _parse(b64decode(answer.get("SAMLResponse", ""))))
        _check_assertion(provider, state, assertion)
    except ValueError as error:
        raise SignInRefused(
            f"The provider's answer is not valid: {error}. Try again, or tell the organization’s owner."
        ) from error
    claims: Claims = {}
    for value in _find(assertion, "a:AttributeStatement/a:Attribute/a:AttributeValue"):
        claims.setdefault(value.getparent().get("Name"), []).append(_text(value, "."))
    subject = _text(assertion, "a:Subject/a:NameID")
    # For a user without a mailbox, Entra ID sends no address, and a persistent name ID replaces the principal name.
    has_principal_name = "@" not in subject and object_id_in(claims) and _PRINCIPAL_NAME_ATTRIBUTE in claims
    fallback = claims[_PRINCIPAL_NAME_ATTRIBUTE][0] if has_principal_name else subject
    address = next((claims[name][0] for name in _ADDRESS_ATTRIBUTES if name in claims), fallback)
    return claims | {"sub": subject, "sub_format": _text(assertion, "a:Subject/a:NameID/@Format"), "email": address}


def has_persistent_name_id(claims: Claims) -> bool:
    """Return whether the provider declares that the subject stays with one person."""
    return bool(claims["sub_format"] == _PERSISTENT)


def object_id_in(claims: Claims) -> str:
    """Return the person's object id in Microsoft Entra ID, or ""."""
    values = values_of(claims, _OBJECT_ID_ATTRIBUTE)
    return values.pop() if len(values) == 1 else ""


def _signed_assertion(provider: IdentityProvider, response: Any) -> Any:
    """Return the assertion as parsed again from the signed bytes, so that nothing beside them can be read."""
    from lxml.etree import LxmlError
    from signxml.exceptions import SignXMLException
    from signxml.verifier import SignatureConfiguration, XMLVerifier

    _require(
        not _find(response, f"p:Status//p:StatusCode[@Value='{_SAML}:status:InvalidNameIDPolicy']"),
        "it has no persistent name ID. The owner must set one up there, or clear “Ask for a persistent name ID”",
    )
    status = _text(response, "p:Status/p:StatusCode/@Value")
    _require(status == f"{_SAML}:status:Success", f"its status is {status[-64:]!r}")
    _require(len(_find(response, "a:Assertion")) == 1, "it must have one assertion, without encryption")
    location = f"./{_ASSERTION}/" if _find(response, "a:Assertion/ds:Signature") else "./"
    expected = SignatureConfiguration(location=location)
    for certificate in x509.load_pem_x509_certificates(provider.certificates.encode()):
        try:
            result: Any = XMLVerifier().verify(
                response, x509_cert=certificate, id_attribute="ID", expect_config=expected
            )
        except SignXMLException, LxmlError, ValueError, TypeError:
            continue
        signed = result.signed_xml
        if signed is not None and len(found := _find(signed, "/a:Assertion | /p:Response/a:Assertion")) == 1:
            return found[0]
    raise ValueError("it must be signed with SHA-256 or better, by a configured certificate that has not expired")


def _check_assertion(provider: IdentityProvider, state: str, assertion: Any) -> None:
    _require(_text(assertion, "a:Issuer") == provider.issuer, "it has another issuer")
    audiences = [
        {_text(audience, ".") for audience in _find(restriction, "a:Audience")}
        for restriction in _find(assertion, "a:Conditions/a:AudienceRestriction")
    ]
    _require(audiences and all(provider.entity_id in it for it in audiences), "its audience is not our entity ID")
    bearer = f"a:Subject/a:SubjectConfirmation[@Method='{_SAML}:cm:bearer'][1]/a:SubjectConfirmationData"
    _require(_text(assertion, f"{bearer}/@Recipient") == provider.callback_url, "it has another recipient")
    _require(_text(assertion, f"{bearer}/@InResponseTo") == f"_{state}", "it belongs to another sign-in")
    now, skew = timezone.now(), timedelta(seconds=CLOCK_SKEW_SECONDS)
    ends = _times(assertion, f"({bearer} | a:Conditions)/@NotOnOrAfter")
    _require(ends and now - skew < min(ends), "it has expired")
    _require(all(it <= now + skew for it in _times(assertion, "a:Conditions/@NotBefore")), "it is dated in the future")
    _require(_find(assertion, "a:AuthnStatement"), "it reports no sign-in")
    name = f"a:Subject/a:NameID[not(@Format='{_SAML}:nameid-format:transient')]"
    _require(_text(assertion, name), "it needs a persistent name ID")


def _parse(content: bytes) -> Any:
    from lxml import etree

    try:
        root = etree.fromstring(content, etree.XMLParser(resolve_entities=False, no_network=True))
    except etree.XMLSyntaxError:
        raise ValueError("it is not XML") from None
    _require(not root.getroottree().docinfo.doctype, "it has a document type")
    return root


def _fill(template: str, provider: IdentityProvider, **values: str) -> str:
    return format_html(template, saml=_SAML, entity=provider.entity_id, callback=provider.callback_url, **values)


def _find(element: Any, path: str) -> Any:
    return element.xpath(path, namespaces=_NS, smart_strings=False)


def _text(element: Any, path: str) -> str:
    """Return the whole text, which a comment inside it does not cut short."""
    return str(_find(element, f"string({path})")).strip()


def _times(element: Any, path: str) -> list[datetime]:
    return [it.replace(tzinfo=it.tzinfo or UTC) for it in map(datetime.fromisoformat, _find(element, path))]


def _require(condition: object, complaint: str) -> None:
    if not condition:
        raise ValueError(complaint)
