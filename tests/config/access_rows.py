"""Rows of webhooks, sign-in, logins, SCIM and revocations. A restore brings back all but the logins."""

from uuid import uuid4

from django.db.models.functions import Now

from tenants import models
from tenants.tokens.secret_values import decrypt, encrypt

URL, SECRET = "https://hooks.example.com/path", "a encrypted value"


def add_rows():
    """Give one organization a row of each kind."""
    member = models.Membership.objects.earliest("pk")
    own = {"organization_id": member.organization_id}
    webhook = models.Webhook.objects.create(**own, url_sealed=encrypt(URL), secret_sealed=encrypt(SECRET), events=[])
    models.WebhookDelivery.objects.create(**own, webhook=webhook, due_at=None)
    models.IdentityProvider.objects.create(**own, protocol="oidc", secret_sealed=encrypt(SECRET))
    models.Domain.objects.create(**own, name="example.com")
    models.FormerMember.objects.create(**own, digest="former")
    models.FormerAddress.objects.create(**own, membership_id=member.pk, account_id=member.user_id)
    models.Departure.objects.create(**own, pk=uuid4())
    models.Login.objects.create(**own, membership=member, scopes=[], family_digest="family", expires_at=Now())
    models.ScimToken.objects.create(**own, digest="token")
    models.ScimUser.objects.create(**own, user_name="Zoë", user_id=member.user_id)
    trusted, revoked = models.CredentialSecret.objects.filter(**own)
    models.TrustRule.objects.create(**own, stand_in=trusted, claims={"sub": "ci"})
    models.CredentialSecret.objects.filter(pk=revoked.pk).update(revoked_at=Now(), revocation_number=7)


def check_secrets():
    """Assert that the encrypted values open. The tables' checksums cover the rest."""
    webhook, provider = models.Webhook.objects.get(), models.IdentityProvider.objects.get()
    encrypted = (webhook.url_sealed, webhook.secret_sealed, provider.secret_sealed)
    assert [decrypt(value) for value in encrypted] == [URL, SECRET, SECRET]
