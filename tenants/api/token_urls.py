"""Root-level URLs for tokens, public keys and discovery."""

from __future__ import annotations

from django.urls import path

from tenants.api.token_views import DeviceAuthorizationView, DiscoveryView, JwksView, RevocationView, TokenView

urlpatterns = [
    path("oauth/token", TokenView.as_view(), name="token"),
    path("oauth/device_authorization", DeviceAuthorizationView.as_view(), name="device_authorization"),
    path("oauth/revoke", RevocationView.as_view(), name="revocation"),
    path(".well-known/jwks.json", JwksView.as_view(), name="jwks"),
    path(".well-known/oauth-authorization-server", DiscoveryView.as_view()),
    path(".well-known/openid-configuration", DiscoveryView.as_view()),
]
