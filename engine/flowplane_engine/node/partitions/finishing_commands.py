"""The commands that a node still takes when disk or memory are short."""

from __future__ import annotations

from flowplane_engine.core.engine import Engine

# These store nothing, or help running instances to end. During a shortage, every other command is refused.
FINISHING_COMMANDS = frozenset(
    command.__name__
    for command in (
        Engine.cancel_instance,
        Engine.cancel_instances,
        Engine.change_cluster_variable,
        Engine.change_user_task,
        Engine.complete_job,
        Engine.complete_user_task,
        Engine.delete_attachments,
        Engine.delete_kept_messages,
        Engine.delete_deployment,
        Engine.delete_messages,
        Engine.delete_resource,
        Engine.deliver_message,
        Engine.end_backoffs,
        Engine.erase_changes,
        Engine.erase_kept_messages,
        Engine.evaluate_decision,
        Engine.fail_job,
        Engine.migrate_by_plan,
        Engine.migrate_instance,
        Engine.move_timers,
        Engine.pause_process,
        Engine.release_timer,
        Engine.release_backlog,
        Engine.resolve_incident,
        Engine.resume_instance,
        Engine.set_job_limit,
        Engine.set_limits,
        Engine.set_variables,
        Engine.settle_import,
        Engine.suspend_instance,
        Engine.throw_error,
        Engine.update_job_retries,
        Engine.update_job_timeout,
        Engine.work_on_external_task,
        # The engine refuses these itself unless an instance waits for them.
        Engine.broadcast_signal,
        Engine.correlate_message,
        Engine.publish_message,
        Engine.work_on_task,
    )
)
