"""Generates expressions from a grammar. `<kind>` stands for any form of that kind."""

import random
import re

LEAVES = {
    "number": "two lowest small three highest half round 0 1 2 10 2.5 1e7 .0001 3. order.count order.price items[4]",
    "index": "0 1 2 5 two small three '1' 1.5 -1",
    "text": """name digits blank 'a' "A" '2' '2.0' '1e2' 'true' 'TRUE' 'id' 'it\\'s' '\\\\' '}' ',' 'Ada' order.id""",
    "boolean": "yes no true false order.paid",
    "null": "null nothing order.note order.absent items[9] nothing.deeper nothing.size()",
    "list": "items none order.lines",
    "map": "order order.lines[0]",
    "date": "day later",
    "time": "dateTime().withMillis(day.time) dateTime().withMillis(later.getTime())",
    "json": "document S(source) JSON(source) S(document) JSON(order) S('[1,2.5]')",
    "key": "'id' 'count' 'price' 'paid' 'note' 'lines' 'absent'",
    "variable": "'two' 'small' 'round' 'day' 'document' 'nothing' 'absent'",
    "pattern": r"',' '\\s+' '[a-z]' '(\\d)' '' '\\w+' '.*a.*' '(?i)a' '^.' '\\p{L}+' 'a*'",
    "format": """'yyyy-MM-dd' "yy'T'HH:mm:ss.SSSZ" 'EEE,d.MMM' 'EEEE/MMMM/h:maZZ'""",
    "arithmetic": "+ - * / % div mod + - *",
    "comparison": "== != < <= > >= eq ne lt le gt ge",
    "logic": "&& || and or",
    "unit": "Years Months Weeks Days Hours Minutes Seconds Millis",
    "test": "isObject isArray isValue isString isNumber isBoolean isNull",
    "field": "year monthOfYear dayOfMonth dayOfWeek hourOfDay minuteOfHour millis",
    "setter": "withDayOfMonth withHourOfDay withMinuteOfHour withSecondOfMinute",
}
FORMS = {
    "number": """<number> <arithmetic> <number>; (<number> <arithmetic> <number>); (<any> <arithmetic> <number>);
        -<number>; -<any>; (<text>).length(); <list>.size(); <map>.size(); (<text>).indexOf(<text>); <time>.<field>;
        (<text>).lastIndexOf(<text>); (<number>).intValue(); (<number>).longValue(); (<number>).doubleValue();
        <list>.indexOf(<any>); <json>.prop('price').numberValue(); <json>.prop('lines').elements().size();
        <json>.jsonPath('$.count').numberValue(); <json>.jsonPath('$.lines').elementList().size(); 'a😀'.length()""",
    "text": """(<text>).trim(); (<text>).toUpperCase(); (<text>).toLowerCase(); (<text>).concat(<any>);
        (<text>).substring(<index>); name.substring(<index>, <index>); (<text>).replace(<text>, <text>);
        name.replaceAll(<pattern>, '[$0]'); (<text>).replaceFirst(<pattern>, <text>); name.split(<pattern>)[<index>];
        (<any>).toString(); <time>.toString(); <time>.toString(<format>); <json>.prop('id').stringValue();
        <json>.jsonPath('$.lines[1].sku').stringValue(); <map>.keySet().toString(); <map>.values().toString();
        <json>.fieldNames().toString()""",
    "boolean": """<number> <comparison> <number>; (<any> <comparison> <any>); (<text> <comparison> <any>);
        (<date> <comparison> <date>); <boolean> <logic> <boolean>; (<any> <logic> <boolean>); !<boolean>; not <any>;
        empty <any>; (<any>).equals(<any>); (<text>).contains(<text>); (<text>).startsWith(<text>);
        (<text>).endsWith(<text>); (<text>).equalsIgnoreCase(<any>); (<text>).matches(<pattern>); (<text>).isEmpty();
        (<text>).isBlank(); <list>.contains(<any>); <list>.containsAll(<list>); <list>.isEmpty();
        <map>.containsKey(<key>); <map>.containsValue(<any>); <date>.before(<date>); <date>.after(<date>);
        <time>.isBefore(<time>); <time>.isAfter(<time>); <json>.hasProp(<key>); <json>.<test>();
        <json>.prop('paid').boolValue(); execution.hasVariable(<variable>); (<boolean>).booleanValue()""",
    "date": "<time>.toDate()",
    "time": """<time>.plus<unit>(<index>); <time>.minus<unit>(<index>); <time>.withTimeAtStartOfDay();
        <time>.withTime(<index>, 2, 3, 4); <time>.<setter>(<index>)""",
    "json": """document.prop(<key>); <json>.prop('lines').elements()[<index>]; S(source);
        document.jsonPath('$.lines[0]').element()""",
    "other": """<boolean> ? <any> : <any>; (<any> ? <any> : absent); <list>[<any>]; <list>.get(<index>); <map>[<key>];
        <map>.get(<any>); <map>.getOrDefault(<key>, <any>); execution.getVariable(<variable>);
        <json>.prop(<key>).value()""",
}
ANY = (*["number", "text", "boolean"] * 4, "other", "other", "null", "list", "map", "date", "json")
TEXTS = (*["${<any>}"] * 6, "#{ <any> }", "a ${<any>}$ \\${b} ${<any>}")


def generate(seed, count):
    """Return this many different texts."""
    chance = random.Random(seed)
    texts = {}
    while len(texts) < count:
        texts[_fill(chance.choice(TEXTS), chance, chance.randint(1, 3))] = None
    return list(texts)


def _fill(form, chance, depth):
    def choose(found):
        kind = chance.choice(ANY) if found[1] == "any" else found[1]
        if kind in LEAVES and (depth <= 0 or kind not in FORMS or chance.random() < 0.2):
            return chance.choice(LEAVES[kind].split())
        return _fill(chance.choice(FORMS[kind].split(";")).strip(), chance, depth - 1)

    return re.sub(r"<(\w+)>", choose, form)
