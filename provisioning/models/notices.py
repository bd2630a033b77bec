"""Service notices: what operators tell teams and the public."""

from __future__ import annotations

import uuid

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models.functions import Now

from provisioning.domain.notices import MAX_TEXT_LENGTH, NoticeKind


class Announcement(models.Model):
    """A service notice.

    One from an earlier release is no draft and has no `published_at`. It was written for users who are signed in, so
    it stays a banner of the console until an operator publishes it.
    """

    id = models.UUIDField(primary_key=True, default=uuid.uuid4, editable=False)
    kind = models.CharField(
        max_length=12,
        choices=[(kind.value, kind.capitalize()) for kind in NoticeKind],
        default=NoticeKind.INFORMATION.value,
        db_default=NoticeKind.INFORMATION.value,
    )
    text = models.CharField(max_length=MAX_TEXT_LENGTH)
    # Slugs, so that deleting a region does not make its notices everybody's. Empty: all organizations.
    regions = ArrayField(models.CharField(max_length=32), default=list, db_default=[], blank=True)
    starts_at = models.DateTimeField(null=True, blank=True, help_text="In UTC. Empty: when you publish it.")
    ends_at = models.DateTimeField(null=True, blank=True, help_text="In UTC. Empty: when an update ends it.")
    # The `id`, `at` and `text` of each, the newest first.
    updates = models.JSONField(default=list, db_default=[], editable=False)
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    changed_at = models.DateTimeField(db_default=Now(), editable=False)
    is_draft = models.BooleanField(default=False, db_default=False, editable=False)
    # Drafted for an unreachable region, and not yet touched by an operator.
    is_automatic = models.BooleanField(default=False, db_default=False, editable=False)
    published_at = models.DateTimeField(null=True, editable=False)
    # It was published for a reserved region, and stays off the status page after that reservation.
    is_private = models.BooleanField(default=False, db_default=False, editable=False)
    # How many mailings operators have asked for, and the last one that the clock process has queued.
    mailings = models.IntegerField(default=0, db_default=0, editable=False)
    queued_mailing = models.IntegerField(default=0, db_default=0, editable=False)

    class Meta:
        verbose_name = "service notice"

    def __str__(self) -> str:
        return self.text
