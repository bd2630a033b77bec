"""The pages under /accounts/: allauth's, and Flowplane's additions."""

from __future__ import annotations

from django.urls import include, path, re_path

from console.views.access import first_visit, provider_sign_in, sign_in, unconfirmed_accounts

urlpatterns = [
    # This takes the place of allauth's page with the same address.
    re_path(r"^confirm-email/(?P<key>[-:\w]+)/$", first_visit.ConfirmAddress.as_view(), name="account_confirm_email"),
    path("", include("allauth.account.urls")),
    path("demo/", first_visit.demo_sign_in, name="demo_sign_in"),
    path("company-address/<uuid:membership_id>/", unconfirmed_accounts.prove_address, name="company_address"),
    path("2fa/", include("allauth.mfa.urls")),
    path("2fa/required/", sign_in.operator_second_factor, name="operator_second_factor"),
    path("2fa/needed/", sign_in.member_second_factor, name="member_second_factor"),
    # allauth's pages for connecting and disconnecting providers are left out: the installation has one.
    path("oidc/login/", sign_in.oidc_login, name="oidc_login"),
    path("oidc/callback/", sign_in.oidc_callback, name="oidc_callback"),
    path("sso/", provider_sign_in.discover, name="sso_discover"),
    path("sso/<uuid:organization_id>/login/", provider_sign_in.login, name="sso_login"),
    path("sso/<uuid:organization_id>/callback/", provider_sign_in.callback, name="sso_callback"),
    path("sso/<uuid:organization_id>/metadata/", provider_sign_in.metadata, name="sso_metadata"),
    path("sessions/", include("allauth.usersessions.urls")),
]
