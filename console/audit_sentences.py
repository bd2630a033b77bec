"""The sentence that the audit page shows for each action. The REST API and the database keep the action's code."""

from __future__ import annotations

# What operators can add, change and remove on the operator site, by its name in audit events.
_OPERATOR_TARGETS = {
    "announcement": "an announcement",
    "channel": "a release channel",
    "organization": "the organization",
    "plan": "a plan",
    "plantype": "a size",
    "region": "a region",
    "release": "an engine release",
    "subscription": "the organization’s subscription",
    "user": "a user",
}

# The subject of each sentence is the event's actor, whom the page shows beside it.
SENTENCES: dict[str, str] = {
    "account.address_confirmed": "Confirmed their e-mail address",
    "account.created": "Created their account",
    "account.email_changed": "Changed their e-mail address",
    "account.email_deleted": "Removed an e-mail address",
    "account.identity_linked": "Linked company sign-in",
    "account.password_changed": "Changed their password",
    "account.password_reset": "Reset their password",
    "account.password_set": "Set a password",
    "account.recovery_codes_generated": "Generated new recovery codes",
    "account.signed_in": "Signed in",
    "account.totp_activated": "Added an authenticator app",
    "account.totp_deactivated": "Removed the authenticator app",
    "account.webauthn_added": "Added a security key or passkey",
    "account.webauthn_removed": "Removed a security key or passkey",
    "backup.deletion_requested": "Asked to delete a backup",
    "backup.drill_requested": "Asked for a restore test",
    "cluster.back_up_requested": "Asked to back up a cluster",
    "cluster.create_requested": "Asked to create a cluster",
    "cluster.delete_former_requested": "Asked to delete a former engine’s data",
    "cluster.delete_requested": "Asked to delete a cluster",
    "cluster.resize_requested": "Asked to resize a cluster",
    "cluster.restore_backup_requested": "Asked to restore a cluster’s data",
    "cluster.restore_requested": "Asked to undo a cluster’s deletion",
    "cluster.resume_requested": "Asked to resume a cluster",
    "cluster.revoke_access_requested": "Asked to revoke a cluster’s access tokens",
    "cluster.set_archive_requested": "Asked to turn point-in-time recovery on or off",
    "cluster.start_new_engine_requested": "Asked to start a cluster on the new engine",
    "cluster.stop_former_requested": "Asked to stop a former engine",
    "cluster.suspend_requested": "Asked to suspend a cluster",
    "cluster.update_requested": "Asked to change a cluster’s settings",
    "cluster.upgrade_requested": "Asked to upgrade a cluster",
    "cluster.downgrade_requested": "Asked to downgrade a cluster",
    "cluster.deletion_forced": "Forced a cluster’s deletion",
    "cluster.restore_backup_withdrawn": "Rolled back a failed restore",
    "cluster.upgrade_withdrawn": "Rolled back a failed upgrade",
    "cluster.downgrade_withdrawn": "Rolled back a failed downgrade",
    "cluster.repair_started": "Started a repair of instances",
    "cluster.repair_stopped": "Stopped a repair of instances",
    "cluster.view_rebuilt": "Rebuilt a cluster’s view",
    "credential.changed": "Changed a credential",
    "credential.created": "Created a credential",
    "credential.revoked": "Revoked a credential",
    "credential.secret_added": "Added a secret to a credential",
    "credential.secret_revoked": "Revoked a credential’s secret",
    "installation.backed_up": "Backed up the installation",
    "installation.restore_rehearsed": "Tested a restore of the installation",
    "installation.restored": "Restored the installation",
    "installation.set_back": "Detected a stale database",
    "invitation.accepted": "Accepted an invitation",
    "invitation.created": "Invited a member",
    "invitation.resent": "Sent an invitation again",
    "invitation.revoked": "Revoked an invitation",
    "member.removed": "Removed a member",
    "member.role_changed": "Changed a member’s role",
    "operation.cancelled": "Cancelled an operation",
    "operation.retry_requested": "Asked to retry an operation",
    "operator.cluster.released": "Resumed changes to a paused cluster",
    "operator.cluster.woken": "Queued a cluster for reconciliation",
    "operator.installation.acknowledged": "Acknowledged a stale database",
    "operator.leftover.adopted": "Adopted an orphan as a cluster",
    "operator.leftover.removal_requested": "Asked to delete an orphan",
    "operator.organization.handed_over": "Gave the organization a new owner",
    "operator.region.draining_begun": "Started draining a region",
    "operator.region.draining_ended": "Stopped draining a region",
    "operator.region.maintenance_begun": "Started a region’s maintenance",
    "operator.region.maintenance_ended": "Ended a region’s maintenance",
    "operator.user.appointed": "Made a user an operator",
    "operator.user.identity_unlinked": "Unlinked a user’s company sign-in",
    "operator.user.second_factor_reset": "Removed a user’s second factor",
    "organization.created": "Created the organization",
    "organization.renamed": "Renamed the organization",
    "signing_key.rotated": "Rotated the signing key",
} | {
    f"operator.{kind}.{verb}": f"{verb.capitalize()} {target}"
    for kind, target in _OPERATOR_TARGETS.items()
    for verb in ("added", "changed", "removed")
}


def sentence_for(action: str) -> str:
    """Return an action's sentence, or its code if only another release records that action."""
    return SENTENCES.get(action, action)
