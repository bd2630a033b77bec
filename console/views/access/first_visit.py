"""The two links that begin a first visit: the one in a sign-up's mail, and the one that the demo prints."""

from __future__ import annotations

from typing import Any

from allauth.account.stages import EmailVerificationStage, LoginStageController
from allauth.account.utils import filter_users_by_email, get_next_redirect_url, perform_login
from allauth.account.views import ConfirmEmailView
from django.conf import settings
from django.contrib import messages
from django.contrib.auth.views import redirect_to_login
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_GET

from common import demo_link
from console.forms import OrganizationForm
from console.views.account import RUN_SAMPLE, organization_new
from console.views.common import no_store


class ConfirmAddress(ConfirmEmailView):
    """Confirms an address. For a newcomer, the same button also creates an organization and its first cluster."""

    def get_context_data(self, **kwargs: Any) -> dict[str, Any]:
        """Ask for a name if the confirmation ends a sign-up that has no other destination."""
        context: dict[str, Any] = super().get_context_data(**kwargs)
        if context["can_confirm"] and self._ends_plain_sign_up():
            context["form"] = OrganizationForm()
        return context

    def post(self, *args: Any, **kwargs: Any) -> HttpResponse:
        """Confirm the address, and pass the form on if that has signed the newcomer in."""
        self.object = self.get_object()  # type: ignore[no-untyped-call]
        wants_cluster = RUN_SAMPLE in self.request.POST and self._ends_plain_sign_up()
        response: HttpResponse = super().post(*args, **kwargs)
        if wants_cluster and self.request.user.is_authenticated:
            return organization_new(self.request)
        return response

    def _ends_plain_sign_up(self) -> bool:
        # Only the browser that has signed up is signed in by the link.
        stage = LoginStageController.enter(self.request, EmailVerificationStage.key)
        if stage is None or stage.login.user != self.object.email_address.user:
            return False
        # A visitor of the bare address signs up with that as the destination, which is no choice of a page.
        destination = stage.login.redirect_url or get_next_redirect_url(self.request)
        return bool(stage.login.signup) and destination in (None, "", reverse("console:home"))


@require_GET
@no_store
def demo_sign_in(request: HttpRequest) -> HttpResponse:
    """Sign in with the demo's link, and go to the page that it names. A used link leads there too."""
    if settings.MAILBOX_DIR is None:
        raise Http404("Only the demo has a link that signs in.")
    target = get_next_redirect_url(request) or reverse("console:home")
    address = demo_link.redeem(settings.MAILBOX_DIR, request.GET.get("key", ""))
    if address and (users := filter_users_by_email(address, is_active=True, prefer_verified=True)):
        response: HttpResponse = perform_login(request, users[0], redirect_url=target)
        return response
    if request.user.is_authenticated:
        return redirect(target)
    messages.info(request, "This link signs in only once. Use the login that the demo has printed.")
    return redirect_to_login(target)
