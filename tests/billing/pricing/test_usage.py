"""The units in which measured quantities are priced."""

import pytest

from billing.enums import Meter
from billing.pricing.usage import UNITS

DAY_SECONDS = 86_400
# Two clusters, two GiB or two instances in one day: the measured quantity, and what is priced.
A_DAY_OF_TWO = {
    Meter.RUNNING_TIME: (2 * DAY_SECONDS, "48 hours"),
    Meter.STORAGE: (2048 * DAY_SECONDS, "48 GiB-hours"),
    Meter.BACKUP_STORAGE: (2048 * DAY_SECONDS, "48 GiB-hours"),
    Meter.INSTANCES: (2, "2 instances"),
}


@pytest.mark.parametrize("meter", Meter)
def test_each_meter_has_a_unit_that_converts_its_quantity(meter):
    measured, priced = A_DAY_OF_TWO[meter]
    assert f"{measured / UNITS[meter].quantity:g} {UNITS[meter].plural}" == priced
