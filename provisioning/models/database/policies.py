"""Which rows of this app's tables the web role may reach. Its rights on a table are granted by migrations."""

from __future__ import annotations

from tenants.models.database.row_security import OWN_ROWS

POLICIES = {
    "provisioning_alertsubscription": OWN_ROWS,
    "provisioning_backup": OWN_ROWS,
    "provisioning_cluster": OWN_ROWS,
    "provisioning_leftover": OWN_ROWS,
    "provisioning_maintenancewindow": OWN_ROWS,
    "provisioning_move": OWN_ROWS,
    "provisioning_operation": OWN_ROWS,
    "provisioning_operationstep": OWN_ROWS,
    "provisioning_pendingmaintenance": OWN_ROWS,
    "provisioning_sanctioncase": OWN_ROWS,
    "provisioning_sleepcalendar": OWN_ROWS,
    "provisioning_sleepstate": OWN_ROWS,
    "provisioning_slepttime": OWN_ROWS,
    "provisioning_tasksubscription": OWN_ROWS,
}
