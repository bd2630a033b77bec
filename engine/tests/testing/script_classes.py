"""The classes that scripts give their values in Camunda 7.24.0. The tests of the script worker ask both engines."""

from tests.node.camunda7.client import typed

SINGLE_VALUES = {
    "i": typed("Integer", 5),
    "seven": typed("Integer", 7),
    "id": typed("Long", 7),
    "zero": typed("Long", 0),
    "big": typed("Long", 5_000_000_000),
    "small": typed("Short", 3),
    "whole": typed("Double", 9.0),
    "half": typed("Double", 1.5),
    "text": typed("String", "7"),
    "tree": typed("Json", '{"a":1,"b":2.0}'),
    "day": typed("Date", "2027-01-31T10:00:00.250+0000"),
}
JAVA_OBJECTS = {
    "ids": "fill(new ArrayList<>(), 7L, 8L)",
    "idSet": "fill(new HashSet<>(), 7L)",
    "idArray": "new long[] {7, 8}",
    "byId": 'put(new LinkedHashMap<>(), 8L, "b", 7L, "a")',
    "mixed": 'fill(new ArrayList<>(), 7L, "x", 8)',
    "order": (
        'put(new HashMap<>(), "id", 7L, "count", 7, "small", (short) 2, "share", 0.1f, "key", new UUID(1, 2), '
        '"price", new BigDecimal("1.50"), "due", new Date(1801389600250L), "tags", fill(new HashSet<>(), "a"))'
    ),
    "price": 'new BigDecimal("1.50")',
    "colours": 'fill(new HashSet<>(), "red", "green", "blue")',
    "ranks": 'put(new TreeMap<>(), "m", 1, "x", 2)',
}


def each(value, *texts):
    return dict.fromkeys(texts, value)


# By their types: expressions or the bodies of functions, with their values.
TYPED_RESULTS = {
    "Long": {
        **each(7, "id", 'execution.getVariable("id")', "ids.get(0)", "ids[zero]", "idArray[0]", "mixed.get(0)"),
        **each(7, 'order.get("id")', "order.id", "[id][0]", "({ id }).id", "id || 0", "i && id", "id === 7 ? id : 7"),
        **each(7, "[zero, id].find((it) => it)", "var copy = 0; copy ||= id; return copy", "ids.toArray()[0]"),
        **each(8, "byId.keySet().iterator().next()", "ids.filter((it) => it > 7)[0]"),
        "zero && 3": 0,
        "big": 5_000_000_000,
        "day.getTime()": 1_801_389_600_250,
        "idArray[1] = 3; return idArray[1]": 3,
    },
    "Integer": {
        **each(7, "7", "seven", "i + 2", "order.count", "id | 0", "parseInt(id)", "Number(text)", "Math.round(id)"),
        **each(7, "var count = i; count++; count += 1; return count", "[...new Set([id])][0]", "Array(id).length"),
        **each(7, "var left = id, turns = 0; while (left) { left--; turns++ } return turns"),
        **each(3, "small", "zero || 3", "switch (id) { case 7: return 3 }", "if (zero) return 2; return 3"),
        **each(2, "order.small", "10 / i", "var at = 0, all = [1]; all[at++] += 0; return all[0] + at"),
        **each(1, "[zero, id].filter(Boolean).length", "var count = 0\ncount++\n[1].length\nreturn count"),
        "mixed.get(2)": 8,
        # Camunda 7 gives a Double from the time on when any script has rounded to -0.
        "Math.round(0.19)": 0,
        "ids.indexOf(7)": -1,
        "Math.sign(-i)": -1,
        "day.getMonth()": 0,
    },
    "Double": {
        **each(8, "id + 1", "var count = id; count++; return count", 'eval("id + 1")', "2 ** 3"),
        **each(7, "Number(id)", "+id", "Math.max(id, 1)", "id.valueOf()", 'parseFloat("7")', 'JSON.parse("7.0")'),
        **each(2, 'tree.prop("b").numberValue()', "Math.sqrt(4)", "new Date(2).getTime()"),
        "whole": 9,
        "Math.pow(1.003, 360)": 2.9399225360683734,
        "Math.pow(1.07, 2.5)": 1.1842937687499668,
        "day.getFullYear()": 2027,
        "half * 2": 3,
        "i / 2": 2.5,
        "i * 1000000000": 5_000_000_000,
        "order.share": 0.10000000149011612,
        "var sum = 0; for (var it of ids) sum += it; return sum": 15,
    },
    "Boolean": {
        **each(True, "id === 7", "id == text", "id === ids.get(0)", "!zero", "[id].includes(7)", "ids.includes(7)"),
        **each(True, "Number.isInteger(id)", "new Set([id]).has(7)", "[].constructor === Array", "ids.contains(id)"),
        **each(True, "order.containsValue(day)", "order.containsValue(price)", "byId.containsKey(id)"),
        **each(False, "ids.contains(7)", "ids.contains(seven)", "idSet.contains(7)", "byId.containsKey(7)"),
        **each(False, "byId.containsKey(text)", "Boolean(zero)", 'order.tags.add("a")', "id !== 7"),
    },
    "String": {
        **each("7", "text", "`${id}`", '"" + id', "JSON.stringify(id)", "id.toFixed(0)"),
        'colours.add("a"); colours.add("zebra"); return String(colours)': "[red, zebra, a, green, blue]",
        'ranks.put("a", 1); return String(ranks)': "{a=1, m=1, x=2}",
        "typeof id": "number",
        "typeof missing": "undefined",
        "String(whole)": "9",
        "day.toGMTString()": "31 Jan 2027 10:00:00 GMT",
        "String(byId)": "{8=b, 7=a}",
        "String(order.key)": "00000000-0000-0001-0000-000000000002",
    },
    "Date": {"order.due": "2027-01-31T10:00:00.250+0000"},
}

# Scripts, with conditions in JUEL that hold after them. There, 7 is a Long.
STORED_CLASSES = {
    'execution.setVariable("copy", id); execution.setVariable("id", 7)': ["ids.contains(copy)", "!ids.contains(id)"],
    'order.put("note", "x")': [
        "order.id.equals(7)",
        "order.count.equals(seven)",
        "order.due == day",
        "order.price.toString() == '1.50'",
        "order.share.toString() == '0.1'",
        "!order.small.equals(2)",
        "!order.key.equals(order.key.toString())",
    ],
    'order.put("id", 7); order.put("count", id)': ["order.id.equals(seven)", "order.count.equals(7)"],
    "mixed.add(0, whole)": ["mixed.indexOf(7) == 1", "mixed.indexOf(9.0) == 0", "!mixed.contains(8)"],
    "ids.add(9); ids.add(zero)": ["ids.contains(7)", "!ids.contains(9)", "ids.contains(0)"],
    'byId.put(zero, "c")': ["byId[0] == 'c'", "byId.toString() == '{8=b, 7=a, 0=c}'"],
    "idArray[0] = 3": ["idArray[0].equals(3)"],
    'var some = new java.util.ArrayList(); some.add(order.id); execution.setVariable("some", some)': [
        "some.contains(7)"
    ],
    'var all = new java.util.HashMap(); all.put(7, ids); execution.setVariable("all", all)': [
        "all[seven].contains(8)",
        "all[7] == null",
    ],
    (
        "var rows = new java.util.ArrayList(); for (var at = 0; at < 99; at++) rows.add(new java.util.HashMap(order));"
        'execution.setVariable("rows", rows)'
    ): ["rows[98].id.equals(7)", "rows[98].count.equals(seven)"],
    'execution.setVariable("copy", price)': ["copy.toString() == '1.50'"],
}
