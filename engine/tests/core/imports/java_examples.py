"""Java objects, by the expressions that make them. The suite `servers` checks them against Camunda 7.24.0."""

from pathlib import Path

# The serialized bytes of each value, and the JSON that Camunda 7 shows for it.
RECORDED = Path(__file__).with_name("java_examples.json")

# What expressions give with each as `value`, the Integer `integer7` and the Date `day`.
RESULTS = {
    "fill(new ArrayList<>(), 7L, 8L)": {"value.contains(7)": True, "value.contains(integer7)": False},
    "List.of(7, (short) 8, 9L, 7.0)": {"value.indexOf(7)": -1, "value.indexOf(9)": 2, "value.indexOf(7.0)": 3},
    'put(new HashMap<>(), 7L, "Ada")': {"value[7]": "Ada", "value['7']": None, "value[integer7]": None},
    "Collections.singletonMap(7, 7L)": {"value[7]": None, "value[integer7].equals(7)": True},
    'put(new TreeMap<>(), "id", 7L, "due", new Date(1801389600250L), "note", "\\ud55c\\ud83d\\ude00")': {
        "value.id.equals(7)": True,
        "value.due == day": True,
        "value.note": "한😀",
        "value.values().contains(7)": True,
        "JSON(value).prop('due').numberValue()": 1801389600250,
    },
    'Arrays.asList(Map.of("ids", List.of(7L)), Collections.emptyMap(), null)': {"value[0].ids.contains(7)": True},
    "List.of(fill(new TreeSet<>(), 7L, 8L), fill(new LinkedHashSet<>(), 8L, 7L), List.of(7L, 8L))": {
        "value[0] == value[1]": True,
        "value[0] == value[2]": False,
    },
    # The stream has these in the order 2, 17.
    "fill(new HashSet<>(500), 2L, 17L)": {"value.toString()": "[17, 2]"},
    "put(new HashMap<>(500), 2, true, 17, false)": {"value.toString()": "{17=false, 2=true}"},
    'List.of(put(new Hashtable<>(), 7L, 1), put(new ConcurrentHashMap<>(), 7L, "b"))': {
        "value[0][7]": 1,
        "value[1][7]": "b",
    },
    'new BigDecimal("100.10")': {
        "value > 100": True,
        "value == 100.1": False,
        "value == '100.10'": True,
        "(value + 0.5).toString()": "100.60",
        "(value / 3).toString()": "33.37",
    },
    "0.1f": {"value > 0.1": True, "value.toString()": "0.1"},
    "new UUID(1, -2)": {
        "value == '00000000-0000-0001-ffff-fffffffffffe'": True,
        "value.equals(value.toString())": False,
    },
    'LocalDate.parse("2027-01-31")': {"value.plusMonths(1).toString()": "2027-02-28", "value.dayOfWeek.value": 7},
    'ZonedDateTime.parse("2027-03-27T02:30+01:00[Europe/Berlin]")': {
        "value.plusDays(1).toString()": "2027-03-28T03:30+02:00[Europe/Berlin]",
        "value.plusDays(218).toString()": "2027-10-31T02:30+01:00[Europe/Berlin]",
        "value.plusDays(217).plusDays(1).toString()": "2027-10-31T02:30+02:00[Europe/Berlin]",
    },
    "Period.of(1, -14, 3)": {"value.toString()": "P1Y-14M3D", "value.months": -14},
    'OffsetTime.parse("10:00+01:00")': {"value.toString()": "10:00+01:00", "value.equals(value.toString())": False},
    'new String[] {"a", "b"}': {"value[1]": "b", "empty value": False},
    '"a text"': {"value.length()": 6},
    'fill(new HashSet<>(500), new BigDecimal("1.5"), new BigDecimal("2.5"), new BigDecimal("7"))': {
        "value.contains(7)": False,
        "value.size()": 3,
    },
}
REFUSED = {
    "Year.of(2027)": "holds a value of the class java.time.Year",
    "(byte) 7": "holds a value of the class java.lang.Byte",
    "new java.sql.Timestamp(0)": "holds a value of the class java.sql.Timestamp",
    "new StringBuilder[] {}": "holds a value of the class java.lang.StringBuilder[]",
    'put(new HashMap<>(), "a", 1, "b", new java.io.File("/b"))': "holds a value of the class java.io.File",
    "Map.of(new UUID(1, 2), 1)": (
        "holds a map whose keys are not all Strings, all Longs, all Integers or all Shorts (UUID)"
    ),
    "fill(new TreeSet<>(), BigDecimal.ONE)": "holds a java.util.TreeSet of java.math.BigDecimal",
    'new BigDecimal("1E-2001")': "holds a java.math.BigDecimal of more than 2,000 digits",
    "LocalDate.MAX": "holds a java.time.LocalDate outside the years 1 to 9999",
    "Float.NaN": "holds a Float that is NaN or infinite",
    "List.of('a')": "holds a value of the class java.lang.Character",
    "List.of(TimeUnit.DAYS)": "holds a value of the class java.util.concurrent.TimeUnit",
    'Map.of("a", new char[] {7})': "holds a value of the class char[]",
    "put(new IdentityHashMap<>(), 7L, 1)": "holds a value of the class java.util.IdentityHashMap",
    "List.of(Double.NaN)": "holds a Double that is NaN or infinite",
    "List.of(new Date(-20000000000000L))": "holds a Date outside the years 1583 to 9999",
    'put(new LinkedHashMap<>(), 7L, 1, "a", 2)': "holds a map whose keys are not all",
    "Map.of(true, 1)": "holds a map whose keys are not all",
    "new TreeMap<>(String.CASE_INSENSITIVE_ORDER)": "holds a java.util.TreeMap with a comparator",
    "new TreeSet<>(Collections.reverseOrder())": "holds a java.util.TreeSet with a comparator",
    "new LinkedHashMap<>(16, 0.75f, true)": "holds a java.util.LinkedHashMap whose order changes",
    "fill(new HashSet<>(), 7, 7L)": "holds a hashed set of collections, or of equal numbers",
    "fill(new HashSet<>(), List.of(1), List.of(2))": "holds a hashed set of collections",
}
