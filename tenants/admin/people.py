"""Operator site pages for users and organizations."""

from __future__ import annotations

from functools import partial
from typing import Any, ClassVar, cast
from uuid import UUID

from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from django.contrib import admin
from django.db.models import Count, Field, Model, OuterRef, QuerySet, Subquery
from django.db.models.functions import Coalesce
from django.forms import EmailField, Form, ModelForm, ValidationError
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html

from common.errors import NotPermitted
from tenants.admin.base import ChangeForm, OperatorAdmin, ReadOnlyInline, operator_of
from tenants.admin.display import yes_or_no
from tenants.admin.forms import ReasonForm, RolesField
from tenants.admin.impact import Impact, on_one
from tenants.auth import ORGANIZATION_KEY, support_session
from tenants.models import Membership, Organization, User
from tenants.recovery import is_still_held, may_recover
from tenants.roles import Role
from tenants.services import accounts, organizations, support_access
from tenants.services.operator import operator_tokens, support


class MembershipInline(ReadOnlyInline):
    """Memberships. Organizations manage these themselves in the console."""

    model = Membership
    fields = readonly_fields = ("organization", "user", "role", "created_at")


class NewOwnerForm(Form):
    """Asks for an organization's new owner."""

    email = EmailField(label="E-mail address of the new owner")


class OrganizationAdmin(OperatorAdmin):
    """Organizations. `provisioning` adds their clusters and registers the page."""

    ordering = ("name", "id")
    search_fields = ("name", "id")
    inlines = (MembershipInline,)
    may_change = True

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Name the organization."""
        return on_one(row.pk)

    def get_queryset(self, request: HttpRequest) -> QuerySet[Organization]:
        """Annotate each organization with its member count and its owner's address."""
        members = Membership.objects.filter(organization=OuterRef("pk")).order_by().values("organization")
        count = members.annotate(count=Count("pk")).values("count")
        rows: QuerySet[Organization] = super().get_queryset(request)
        owner = members.filter(role=Role.OWNER).values("user__email")
        return rows.annotate(member_count=Coalesce(Subquery(count), 0), owner_email=Subquery(owner))

    def owner(self, row: Any) -> str | None:
        """Return the owner's address."""
        return cast(str | None, row.owner_email)

    @admin.display(ordering="member_count")
    def members(self, row: Organization) -> int:
        """Return the member count."""
        count: int = row.member_count  # type: ignore[attr-defined]
        return count

    def get_urls(self) -> list[URLPattern]:
        """Add the URLs of ownership transfer and support access ahead of Django's catch-all object URL."""
        view = self.admin_site.admin_view(self.replace_owner)
        transfer = path("<uuid:object_id>/hand-over/", view, name="tenants_organization_hand_over")
        view = self.admin_site.admin_view(self.open_workflows)
        access = path("<uuid:object_id>/support-access/", view, name="tenants_organization_support_access")
        return [transfer, access, *super().get_urls()]

    def open_workflows(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Open the console of an organization that grants support access."""
        row = get_object_or_404(Organization, pk=object_id)

        def enter(reason: str) -> None:
            grant = support_access.open_access(actor=operator_of(request), organization=row, reason=reason)
            support_session.remember(request, row.pk, grant)
            request.session[ORGANIZATION_KEY] = str(row.pk)

        return self.confirm(
            request,
            row,
            enter,
            title="Use support access",
            explanation=(
                "While the organization grants support access, you can read its workflows in the console. Its audit "
                "trail records your name and your reason."
            ),
            success=f"You are now in the organization “{row.name}”.",
            form_class=ReasonForm,
            next_page="console:clusters",
        )

    def replace_owner(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Assign a new owner to an organization whose owner has left."""
        return self.confirm(
            request,
            get_object_or_404(Organization, pk=object_id),
            partial(organizations.replace_owner, actor=operator_of(request), organization_id=object_id),
            title="Transfer ownership",
            explanation=(
                "Use this when the owner’s account is deactivated. The new owner gets full access to the "
                "organization’s clusters, and the previous owner becomes an admin. The organization’s audit trail "
                "records your name."
            ),
            success="The organization has a new owner.",
            form_class=NewOwnerForm,
        )


class UserForm(ChangeForm):
    """Prevents removing the last operator or the last superuser."""

    class Meta:
        labels: ClassVar = {"is_superuser": "Superuser"}
        help_texts: ClassVar = {"is_superuser": "An operator who is a superuser can appoint other operators."}

    def clean(self) -> None:
        """Count under a lock, so that two operators cannot remove each other at the same moment."""
        super().clean()
        operators = User.objects.filter(is_active=True, is_staff=True).order_by("pk").select_for_update(no_key=True)
        remains_operator = self.value_of("is_active") and self.value_of("is_staff")
        if list(operators) == [self.instance] and not remains_operator:
            raise ValidationError("This is the last operator. Make another user an operator first.")
        superusers = [user for user in operators if user.is_superuser]
        if superusers == [self.instance] and not (remains_operator and self.value_of("is_superuser")):
            raise ValidationError("This is the last superuser. Make another operator a superuser first.")


@admin.register(User)
class UserAdmin(OperatorAdmin):
    """Users. Only superusers can appoint operators."""

    form = UserForm
    list_display = ("email", "active", "operator", "date_joined", "last_login")
    list_filter = ("is_active", "is_staff")
    search_fields = ("email",)
    ordering = ("email",)
    readonly_fields = (
        "email",
        "operator",
        "superuser",
        "roles",
        "second_factor",
        "company_sign_in",
        "password_reset",
        "date_joined",
        "last_login",
    )
    inlines = (MembershipInline,)
    may_change = True

    active = yes_or_no("is_active", "active")
    operator = yes_or_no("is_staff", "operator")
    superuser = yes_or_no("is_superuser", "superuser")

    @admin.display(description="operator roles")
    def roles(self, user: User) -> str:
        """Return the roles that are in force."""
        return ", ".join(sorted(user.roles_in_force)) or "None"

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Leave the accounts of operators to superusers."""
        is_allowed = request.user.is_superuser or not (obj and obj.is_staff)
        return is_allowed and super().has_change_permission(request, obj)

    def formfield_for_dbfield(self, db_field: Field[Any, Any], request: HttpRequest, **kwargs: Any) -> Any:
        """Offer the roles as checkboxes."""
        if db_field.name == "operator_roles":
            return RolesField(
                help_text="Roles apply only to an operator. Without any, the operator is a viewer.",
                show_hidden_initial=True,
            )
        return super().formfield_for_dbfield(db_field, request, **kwargs)

    def get_fields(self, request: HttpRequest, obj: User | None = None) -> tuple[str, ...]:
        """Return the fields. Only superusers can grant privileges."""
        editable = ("is_staff", "operator_roles", "is_superuser")
        rights = editable if request.user.is_superuser else ("operator", "roles", "superuser")
        return (
            "email",
            "is_active",
            *rights,
            "max_free_organizations",
            "second_factor",
            "company_sign_in",
            "password_reset",
            "date_joined",
            "last_login",
        )

    def impact_of(self, row: Any, form: ModelForm[Any] | None) -> Impact | None:
        """Name the organizations that lose or regain a member."""
        organizations = Organization.objects.filter(pk__in=row.memberships.values("organization"))
        return Impact(organizations) if form and "is_active" in form.changed_data and organizations.exists() else None

    def save_model(self, request: HttpRequest, obj: Model, form: ModelForm[Any], change: bool) -> None:
        """Sign out a user who gains rights. A browser that was left signed in must not gain them too."""
        super().save_model(request, obj, form, change)
        changed = {name: form.cleaned_data[name] for name in form.changed_data}
        new_roles = set(changed.get("operator_roles", ())) - set(form.initial.get("operator_roles", ()))
        if new_roles or changed.get("is_staff") or changed.get("is_superuser"):
            accounts.end_all_sessions(user=form.instance)
        if not form.instance.roles_in_force:
            operator_tokens.delete_tokens(user=form.instance)

    def get_urls(self) -> list[URLPattern]:
        """Add the URLs for locked-out users ahead of Django's catch-all object URL."""
        view = self.admin_site.admin_view(self.reset_second_factor)
        reset = path("<uuid:object_id>/reset-second-factor/", view, name="tenants_user_reset_second_factor")
        view = self.admin_site.admin_view(self.unlink_identities)
        unlink = path("<uuid:object_id>/unlink-company-sign-in/", view, name="tenants_user_unlink_identities")
        view = self.admin_site.admin_view(self.unblock_address)
        unblock = path("<uuid:object_id>/unblock-address/", view, name="tenants_user_unblock_address")
        return [reset, unlink, unblock, *super().get_urls()]

    @admin.display
    def second_factor(self, user: User) -> str:
        """Show whether the user has a second factor, with a link to reset it."""
        if not Authenticator.objects.filter(user=user).exists():
            return "Off"
        url = reverse("admin:tenants_user_reset_second_factor", args=[user.pk])
        return format_html('On. <a href="{}">Reset the second factor</a>', url)

    def reset_second_factor(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Let a user who has lost their second factor sign in with only the password."""
        user = get_object_or_404(User, pk=object_id)

        def reset() -> None:
            if user.is_staff and not request.user.is_superuser:
                raise NotPermitted("Only a superuser can reset an operator’s second factor.")
            support.reset_second_factor(actor=operator_of(request), user=user)

        return self.confirm(
            request,
            user,
            reset,
            title="Reset the second factor",
            explanation=(
                "First verify the user’s identity through a channel other than e-mail. This removes their "
                "authenticator app, security keys and recovery codes, ends their sessions and notifies them by "
                "e-mail. They can then sign in with only their password."
            ),
            success="The second factor was reset.",
        )

    @admin.display(description="company sign-in")
    def company_sign_in(self, user: User) -> str:
        """Show when each identity was linked and last used, with a link to remove them."""
        identities = SocialAccount.objects.filter(user=user).order_by("date_joined")
        dates = [f"Linked on {row.date_joined:%Y-%m-%d}, last used on {row.last_login:%Y-%m-%d}." for row in identities]
        if not dates:
            return "Not linked"
        url = reverse("admin:tenants_user_unlink_identities", args=[user.pk])
        return format_html('{} <a href="{}">Unlink company sign-in</a>', " ".join(dates), url)

    def unlink_identities(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Remove a wrong link, or make room for the user's new identity at the provider."""
        user = get_object_or_404(User, pk=object_id)

        def unlink() -> None:
            if user.is_staff and not request.user.is_superuser:
                raise NotPermitted("Only a superuser can unlink an operator’s company sign-in.")
            support.unlink_identities(actor=operator_of(request), user=user)

        return self.confirm(
            request,
            user,
            unlink,
            title="Unlink company sign-in",
            explanation=(
                "This ends the user’s sessions and notifies them by e-mail. The next person who signs in at the "
                "provider with this account’s primary address gets the account. If the address has a new owner, "
                "deactivate the account instead."
            ),
            success="Company sign-in was unlinked.",
        )

    @admin.display
    def password_reset(self, user: User) -> str:
        """Show whether the primary address can reset the password, with a link to unblock it."""
        if may_recover(user, user.email):
            return "Allowed"
        if is_still_held(user, user.email):
            return "Only through the company address, until the organization’s owner has reviewed the account"
        url = reverse("admin:tenants_user_unblock_address", args=[user.pk])
        return format_html('Blocked, because the address may have a new holder. <a href="{}">Unblock address</a>', url)

    def unblock_address(self, request: HttpRequest, object_id: UUID) -> HttpResponse:
        """Undo a block that an organization has caused by mistake."""
        user = get_object_or_404(User, pk=object_id)

        def unblock() -> None:
            if user.is_staff and not request.user.is_superuser:
                raise NotPermitted("Only a superuser can unblock an operator’s address.")
            support.unblock_address(actor=operator_of(request), user=user)

        return self.confirm(
            request,
            user,
            unblock,
            title="Unblock address",
            explanation=(
                "Whoever reads this mailbox can then reset the password, and use all of the account’s organizations. "
                "First ask the company whether the address still belongs to the same person."
            ),
            success="The address can reset the password again.",
        )
