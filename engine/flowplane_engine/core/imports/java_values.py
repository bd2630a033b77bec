"""Java's single values whose serialized form is known. Its API documentation has each form."""

from __future__ import annotations

import math
import struct
from datetime import UTC, date, datetime
from decimal import Decimal
from io import BytesIO
from typing import Any, Final
from uuid import UUID

from flowplane_engine.core.imports.java_streams import JavaObject, NotConvertible
from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.feel.days import load_zone
from flowplane_engine.languages.juel import java_times
from flowplane_engine.languages.juel.java_times import Constant, JavaTime
from flowplane_engine.languages.juel.moments import from_millis, to_millis
from flowplane_engine.languages.juel.object_types import CLASSES
from flowplane_engine.languages.juel.values import MAX_DIGITS, BigInteger, Date, Float, Long, Short, make_decimal

_BOXES: Final = {"Boolean": bool, "Short": Short, "Integer": int, "Long": Long, "Double": float, "Float": Float}
_KINDS: Final = {class_name: kind for kind, class_name in CLASSES.items()}
# All classes of `java.time` but the enums are written as this one, with their position in this list first.
_TIME_PROXY: Final = "java.time.Ser"
_TIME_KINDS: Final = (
    *("", "Duration", "Instant", "LocalDate", "LocalTime", "LocalDateTime", "ZonedDateTime", "ZoneRegion"),
    *("ZoneOffset", "OffsetTime", "OffsetDateTime", "Year", "YearMonth", "MonthDay", "Period"),
)
# Java counts earlier days by the Julian calendar.
_DATES: Final = range(to_millis(datetime(1583, 1, 1, tzinfo=UTC)), to_millis(datetime.max.replace(tzinfo=UTC)) + 1)
_LONG_OFFSET: Final = 127


def is_single(found: Any) -> bool:
    """Return whether a part of a stream is for `read_single`."""
    return not isinstance(found, JavaObject) or found.class_name in _KINDS or found.class_name == _TIME_PROXY


def read_single(found: JavaObject | str | None) -> Any:
    """Return a value as JUEL has it. Raises `NotConvertible`, and other errors if its form is not the known one."""
    if not isinstance(found, JavaObject):
        return found
    if found.class_name == _TIME_PROXY:
        return _TimeReader(found.data).read()
    kind = _KINDS[found.class_name]
    fields = found.fields
    match kind:
        case "Date":
            millis = int.from_bytes(found.data, signed=True)
            if millis not in _DATES:
                raise NotConvertible("holds a Date outside the years 1583 to 9999")
            return Date(from_millis(millis))
        case "BigInteger":
            return BigInteger(_read_decimal(found, found, 0))
        case "BigDecimal":
            return _read_decimal(found, fields["intVal"], fields["scale"])
        case "UUID":
            return UUID(bytes=struct.pack(">qq", fields["mostSigBits"], fields["leastSigBits"]))
        case "DayOfWeek" | "Month":
            return java_times.read_constant(kind, fields["name"])
    value = _BOXES[kind](fields["value"])
    if isinstance(value, float) and not math.isfinite(value):
        raise NotConvertible(f"holds a {kind} that is NaN or infinite")
    return value


def _read_decimal(owner: JavaObject, unscaled: JavaObject, scale: int) -> Decimal:
    magnitude = unscaled.fields["magnitude"].data
    too_long = NotConvertible(f"holds a {owner.class_name} of more than {MAX_DIGITS:,} digits")
    # The conversion takes quadratic time.
    if len(magnitude) > MAX_DIGITS:
        raise too_long
    digits = Decimal(int.from_bytes(magnitude)).as_tuple().digits
    try:
        return make_decimal(Decimal((int(unscaled.fields["signum"] < 0), digits, -scale)))
    except EvaluationError:
        raise too_long from None


class _TimeReader:
    def __init__(self, data: bytearray) -> None:
        self._stream = BytesIO(data)

    def _take(self, code: str) -> int:
        layout = struct.Struct(f">{code}")
        return int(layout.unpack(self._stream.read(layout.size))[0])

    def read(self) -> JavaTime | Constant:
        kind = _TIME_KINDS[self._take("B")]
        if kind not in CLASSES:
            raise NotConvertible(f"holds a value of the class java.time.{kind}")
        if kind == "ZoneOffset":
            return java_times.make_offset(self._read_offset())
        if kind == "ZoneRegion":
            return Constant(kind, self._stream.read(self._take("H")).decode())
        if kind == "Period":
            return java_times.make_period(self._take("i"), self._take("i"), self._take("i"))
        try:
            return self._read_time(kind)
        except ValueError, OverflowError:
            raise NotConvertible(f"holds a java.time.{kind} outside the years 1 to 9999") from None

    def _read_time(self, kind: str) -> JavaTime:
        if kind in ("Duration", "Instant"):
            return JavaTime(kind, self._take("q") * java_times.SECOND + self._take("i"))
        nanos = 0
        if kind not in java_times.CLOCK_KINDS:
            nanos += java_times.count_nanos(date(self._take("i"), self._take("b"), self._take("b")))
        if kind != "LocalDate":
            nanos += self._read_clock()
        if kind.startswith("Local"):
            return JavaTime(kind, nanos)
        offset = self._read_offset()
        return JavaTime(kind, nanos, offset, self._read_region() if kind == "ZonedDateTime" else "")

    def _read_clock(self) -> int:
        """A field with inverted bits is the last one, and the others are zero."""
        nanos = 0
        for unit in (java_times.HOUR, java_times.MINUTE, java_times.SECOND):
            count = self._take("b")
            if count < 0:
                return nanos + ~count * unit
            nanos += count * unit
        return nanos + self._take("i")

    def _read_offset(self) -> int:
        quarters = self._take("b")
        return self._take("i") if quarters == _LONG_OFFSET else quarters * 900

    def _read_region(self) -> str:
        if _TIME_KINDS[self._take("B")] == "ZoneOffset":
            return ""
        name = self._stream.read(self._take("H")).decode()
        try:
            load_zone(name)
        except ValueError:
            raise NotConvertible(f"holds a java.time.ZonedDateTime in the unknown zone {name[:100]!r}") from None
        return name
