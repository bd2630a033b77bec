"""Answers the requests below /inbound/: each starts an instance or publishes a message."""

from __future__ import annotations

import asyncio
import hmac
import logging
import time
from contextlib import asynccontextmanager, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import unquote

from flowplane_engine.languages.feel import EvaluationError, decode_json, encode_json, type_name
from flowplane_engine.protocol.connectors import NO_WEBHOOK, InboundResponse
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.view.connectors import content
from flowplane_engine.view.connectors.content import is_true, read_context, to_text
from flowplane_engine.view.connectors.documents import store_document
from flowplane_engine.view.connectors.errors import Unusable
from flowplane_engine.view.connectors.inbound_access import IssuerKeys, authenticate
from flowplane_engine.view.connectors.inbound_request import HookCall
from flowplane_engine.view.connectors.vault import Vault
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.outbound.errors import RemoteFailed

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from flowplane_engine.protocol.messages import Command, InboundRequest
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.catalogue import InboundHook
    from flowplane_engine.view.connectors.state import ConnectorState

logger = logging.getLogger(__name__)

_RETRY_SECONDS: Final = 0.1
_CHEAP_SECONDS: Final = 0.002
_MAX_RESPONSE_BYTES: Final = 1024 * 1024
_MAX_HEADER_BYTES: Final = 8 * 1024
_STATUSES: Final = {str(it.value): it for it in HTTPStatus if it >= HTTPStatus.OK}
_BUSY: Final = "The cluster cannot take the request now. Nothing was done. Try again soon."
_MASKED_KEY: Final = "The webhook cannot use this correlation key. Its team finds the reason on the page Connectors."
_NOT_USABLE: Final = "This webhook is not set up correctly. Its team finds the reason on the page Connectors."


class _Plan(NamedTuple):
    """The command for a request, and what is needed to read its reply."""

    command: Command
    is_start: bool = False
    awaits_completion: bool = False
    is_publication: bool = False


class InboundHooks:
    """The callers have no token, so no refusal quotes a model or names a secret."""

    def __init__(self, state: ConnectorState) -> None:
        self._state = state
        self._node = state.node
        self._keys = IssuerKeys(state.networks)
        self._working = asyncio.Lock()

    async def respond(self, request: InboundRequest) -> InboundResponse:
        """Answer a caller."""
        hooks: list[InboundHook] = []
        try:
            hooks = await self._find_hooks(request)
            return await self._respond(request, hooks)
        except Refused as refusal:
            return InboundResponse(refusal.status, headers=_explain(refusal.status, hooks), detail=str(refusal))
        except Unusable as error:
            return InboundResponse(HTTPStatus.INTERNAL_SERVER_ERROR, detail=f"This webhook cannot be used. {error}")
        except EvaluationError, RecursionError:
            return InboundResponse(HTTPStatus.BAD_REQUEST, detail="The request is nested too deeply.")
        except TimeoutError, RemoteFailed:
            return InboundResponse(HTTPStatus.SERVICE_UNAVAILABLE, detail=_BUSY)
        except Exception as error:  # noqa: BLE001 - no caller may stop the view
            logger.error("inbound_request_failed reason=%s", describe_failure(error))
            return InboundResponse(HTTPStatus.INTERNAL_SERVER_ERROR, detail="The webhook has failed unexpectedly.")

    async def _find_hooks(self, request: InboundRequest) -> list[InboundHook]:
        state = self._state
        catalogue = self._state.catalogue
        if not state.is_enabled:
            raise Refused(NO_WEBHOOK, HTTPStatus.NOT_FOUND)
        if state.follower.progress.sealed_for or not state.follower.progress.is_current:
            raise TimeoutError
        await state.refresh()
        matching = self._match(request)
        if catalogue.needs_history(matching) or (catalogue.missing_cells and not matching):
            async with asyncio.timeout(_find_seconds_left(request)):
                await state.follower.catch_up()
                await catalogue.refresh_other_cells()
            # An instance of an earlier version may wait in that cell. After a 404, the caller would not try again.
            if catalogue.missing_cells:
                raise TimeoutError
        if not (hooks := catalogue.select(self._match(request))):
            raise Refused(NO_WEBHOOK, HTTPStatus.NOT_FOUND)
        return [it for it in hooks if it.process_id == hooks[0].process_id]

    def _match(self, request: InboundRequest) -> list[InboundHook]:
        wanted = unquote(request.target.partition("?")[0].split("/", 2)[2]).strip("/").encode()
        vault = Vault(self._state.settings.read_values())
        found = []
        for context, hooks in self._state.catalogue.hooks.items():
            with suppress(Unusable):
                # The address is often the only credential.
                found += hooks if hmac.compare_digest(vault.fill_text(context).encode(), wanted) else []
        return found

    async def _respond(self, request: InboundRequest, hooks: list[InboundHook]) -> InboundResponse:
        calls = await self._admit(request, hooks)
        try:
            return await self._deliver(request, calls)
        finally:
            now = self._state.follower.estimate_now()
            for call in calls:
                self._state.maskings.record(call.hook.process_id, call.hook.element_id, call.vault.masked_parts, now)

    async def _deliver(self, request: InboundRequest, calls: list[HookCall]) -> InboundResponse:
        async with self._sharing_time(request):
            for call in calls:
                if (answer := call.evaluate("verificationExpression", call.original, has_secrets=True)) is not None:
                    return _make_response(answer, call.vault)
            # Several elements may wait for one message.
            active = list({it.hook.message: it for it in reversed(calls) if _is_activated(it)}.values())[::-1]
        if not active:
            if not is_true(calls[0].hook.settings.get("consumeUnmatchedEvents", True)):
                raise Refused("The request does not meet the activation condition.", HTTPStatus.UNPROCESSABLE_ENTITY)
            return InboundResponse(HTTPStatus.OK, b"{}")
        for call in filter(_uses_documents, active):
            for file in call.files:
                call.documents.append(
                    await store_document(self._node, file, call.vault, processDefinitionId=call.hook.process_id)
                )
        async with self._sharing_time(request):
            plans = [_plan(call) for call in active]
        correlations = [await self._correlate(request, plan) for plan in plans]
        async with self._sharing_time():
            return _describe_result(active[0], correlations[0])

    async def _admit(self, request: InboundRequest, hooks: list[InboundHook]) -> list[HookCall]:
        """Return a call for each webhook that accepts the caller."""
        secrets = self._state.settings.read_values()
        calls = []
        refusals = []
        vault = Vault(secrets, self._state.settings.list_marked_settings())
        for hook in (it for it in hooks if _read_method(it) in ("ANY", request.method)):
            follower = self._state.follower
            call = HookCall(request, hook, vault, follower.estimate_now(), follower.cluster_variables.platform)
            if hook.fault or not hook.secret_names <= secrets.keys():
                refusals.append(Refused(_NOT_USABLE, HTTPStatus.SERVICE_UNAVAILABLE))
                continue
            for name in hook.secret_names:
                vault.take(name)
            try:
                keys = await self._keys.find(call)
                async with self._sharing_time(request):
                    authenticate(call, keys)
            except Refused as refusal:
                refusals.append(refusal)
            else:
                calls.append(call)
        if not calls:
            raise (
                refusals[0]
                if refusals
                else Refused("This webhook does not accept this HTTP method.", HTTPStatus.METHOD_NOT_ALLOWED)
            )
        return calls

    @asynccontextmanager
    async def _sharing_time(self, request: InboundRequest | None = None) -> AsyncIterator[None]:
        """Leave the view's other work as much time as the block has taken. It must not await anything."""
        async with self._working:
            if request is not None and _find_seconds_left(request) <= 0:
                raise TimeoutError
            began_at = time.thread_time()
            try:
                yield
            finally:
                seconds = time.thread_time() - began_at
                await asyncio.sleep(seconds if seconds > _CHEAP_SECONDS else 0)

    async def _correlate(self, request: InboundRequest, plan: _Plan) -> Json:
        command = plan.command.in_trace(request.headers.get("traceparent", ""))
        reply = await self._node.send(command)
        # A new version reaches the other partitions a moment after its deployment.
        while plan.is_start and reply.status == HTTPStatus.NOT_FOUND and _find_seconds_left(request) > 0:
            await asyncio.sleep(_RETRY_SECONDS)
            reply = await self._node.send(command)
        if reply.is_success:
            result = decode_json(reply.body)
            keys = {name: int(result[name]) for name in ("processInstanceKey", "messageKey") if name in result}
            if plan.awaits_completion:
                variables = {"variables": result["variables"]}
            else:
                variables = {}
            return {**keys, "tenantId": result["tenantId"], **variables}
        if plan.is_publication and reply.title == "ALREADY_EXISTS":
            return {}
        if reply.status == HTTPStatus.GATEWAY_TIMEOUT:
            raise Refused("The instance has started, but has not ended in time.", HTTPStatus.GATEWAY_TIMEOUT)
        if reply.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND):
            raise Refused(f"No instance takes this request ({reply.title}).", HTTPStatus.UNPROCESSABLE_ENTITY)
        detail = f"The engine has not confirmed this request ({reply.title}). Try again later."
        raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE)


def _find_seconds_left(request: InboundRequest) -> float:
    return request.deadline - time.monotonic()


def _read_method(hook: InboundHook) -> str:
    return hook.settings.get("method", "any").upper()


def _explain(status: HTTPStatus, hooks: list[InboundHook]) -> dict[str, str]:
    if status is HTTPStatus.METHOD_NOT_ALLOWED:
        return {"allow": ", ".join(sorted({it for it in map(_read_method, hooks) if it.encode().isalpha()}))[:100]}
    # Some senders give their password only when they are asked for it.
    is_basic = any(it.settings.get("auth.type", "").upper() == "BASIC" for it in hooks)
    if is_basic and status is HTTPStatus.UNAUTHORIZED:
        return {"www-authenticate": 'Basic realm="webhook"'}
    return {}


def _is_activated(call: HookCall) -> bool:
    name = "activationCondition"
    return name not in call.hook.settings or call.evaluate(name, call.original, has_secrets=True) is True


def _uses_documents(call: HookCall) -> bool:
    """Files that nothing refers to would only fill the cluster's quota."""
    settings = call.hook.settings
    return "resultVariable" in settings or any("documents" in it for it in settings.values() if it.startswith("="))


def _plan(call: HookCall) -> _Plan:
    hook = call.hook
    settings = call.hook.settings
    if "resultVariable" in settings:
        variables = {settings["resultVariable"]: call.masked}
    else:
        variables = {}
    mapped = call.evaluate("resultExpression", call.masked)
    if not isinstance(mapped, dict | None):
        raise Refused("The webhook's resultExpression gives no context.", HTTPStatus.UNPROCESSABLE_ENTITY)
    variables |= mapped or {}
    waits = is_true(settings.get("synchronousResponse"))
    if not hook.message:
        creation: commands.InstanceCreation = {
            "variables": variables,
            "awaitCompletion": waits,
            "requestTimeout": max(int(_find_seconds_left(call.request) * 1000), 1),
            "processDefinitionKey": str(hook.process_key),
        }
        return _Plan(commands.start_instance(creation), is_start=True, awaits_completion=waits)
    needs_key = not hook.is_start or settings.get("correlationRequired") == "required"
    key = _read_key(call, "correlationKeyExpression", is_required=needs_key)
    # No instance would ever get this message, although its sender is told that it was accepted.
    if "***" in key and key != to_text(call.evaluate("correlationKeyExpression", call.masked | call.original)):
        raise Refused(_MASKED_KEY, HTTPStatus.UNPROCESSABLE_ENTITY)
    message: commands.Message = {"variables": variables, "name": hook.message, "correlationKey": key}
    if waits:
        return _Plan(commands.correlate_message(message))
    message_id = _read_key(call, "messageIdExpression", is_required=False)
    # A callback may arrive before its instance waits for it.
    time_to_live = content.read_duration(call.read("messageTtl") or ("PT1H" if key or message_id else ""), "messageTtl")
    message["messageId"] = message_id
    message["timeToLive"] = time_to_live
    return _Plan(commands.publish_message(message), is_publication=True)


def _read_key(call: HookCall, name: str, *, is_required: bool) -> str:
    value = call.evaluate(name, call.masked)
    if type_name(value) not in ("string", "number") and (is_required or value is not None):
        raise Refused(f"The webhook's {name} finds no text or number in this request.", HTTPStatus.UNPROCESSABLE_ENTITY)
    return to_text(value)


def _describe_result(call: HookCall, correlation: Json) -> InboundResponse:
    settings = call.hook.settings
    variables = call.masked | {"correlation": correlation}
    try:
        if "responseExpression" in settings:
            return _make_response(call.evaluate("responseExpression", variables), call.vault)
        has_body = "responseBodyExpression" in settings
        if has_body:
            body = call.evaluate("responseBodyExpression", variables)
        else:
            body = correlation
        return _make_response({"body": body}, call.vault)
    except (Refused, Unusable, EvaluationError) as error:
        # After an error, the caller would send the request again.
        return InboundResponse(HTTPStatus.OK, encode_json({"detail": f"The request was accepted. {error}"}))


def _make_response(value: Any, vault: Vault) -> InboundResponse:
    given = read_context(value, "a response")
    if (status := _STATUSES.get(to_text(given.get("statusCode") or 200))) is None:
        raise Unusable("A response's statusCode must be a registered one, from 200 on.")
    headers = content.read_headers(vault.mask(given.get("headers"), "response"))
    body = vault.mask(given.get("body"), "response")
    if isinstance(body, str):
        headers.setdefault("content-type", "text/plain; charset=utf-8")
    if status in (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED):
        encoded = b""
    else:
        encoded = to_text(body).encode()
    if len(encoded) > _MAX_RESPONSE_BYTES or len(encode_json(headers)) > _MAX_HEADER_BYTES:
        raise Unusable("A response can have at most 1 MB, and 8 kB of headers.")
    return InboundResponse(status, encoded, headers)
