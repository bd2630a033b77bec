"""Error codes and exit codes for a node that cannot start or accept commands."""

from __future__ import annotations

from enum import Enum


class Problem(Enum):
    """What is wrong, with the exit code of a node that cannot start because of it."""

    INVALID_SETTING = "invalid_setting", 2
    FOLDER_IN_USE = "folder_in_use", 3
    FOLDER_NOT_WRITABLE = "folder_not_writable", 4
    NEWER_FORMAT = "newer_format", 5
    DATA_DAMAGED = "data_damaged", 6
    ADDRESS_NOT_AVAILABLE = "address_not_available", 7
    LOG_SERVER_FAILED = "log_server_failed", 8
    DISK_FULL = "disk_full", 9
    STORE_UNAVAILABLE = "store_unavailable", 10
    BACKUP_UNUSABLE = "backup_unusable", 11
    DATA_NOT_KEPT = "data_not_kept", 12
    OUT_OF_MEMORY = "out_of_memory", 13
    PARTITIONS_ADDED = "partitions_added", 14
    REPLACED = "replaced", 15
    CONTINUING = "continuing", 16
    LACKS_RESOURCES = "lacks_resources", 17

    def __init__(self, code: str, exit_code: int) -> None:
        self.code = code
        self.exit_code = exit_code


class CannotRun(Exception):
    """The node must exit. Its data is unchanged."""

    def __init__(self, problem: Problem, message: str) -> None:
        super().__init__(message)
        self.problem = problem
