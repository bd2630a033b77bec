"""Scripts in which JavaScript's own behaviour would differ from that of Java's objects in Camunda 7.24.0.

They use the variables of `test_script_worker.py`. A compared script is the body of a function that returns a list.
"""

STRINGIFY = "apply JSON.stringify to"
UNKNOWN_ORDER = "cannot tell in which order"
# Sorts so many items with so many different keys by a function that never returns 0.
SORT_WITH_TIES = """
    function sort(count, keys, compare) {
      var seed = keys, all = [];
      for (var at = 0; at < count; at++) { seed = (seed * 75 + 74) % 65537; all.push({key: seed % keys, at: at}) }
      return all.sort(compare).map((it) => it.at).join();
    }
"""

# Each fails its task with this message, even inside `try`.
REFUSED_SCRIPTS = {
    "JSON.stringify([order])": "Write JSON.stringify({ ...map })",
    'JSON.stringify(order, ["role"])': f"{STRINGIFY} a Java map",
    "JSON.stringify(tree)": "Use node.toString()",
    "JSON.stringify(tags)": f"{STRINGIFY} a Java collection",
    "JSON.stringify(user)": f"{STRINGIFY} an object of an application's class",
    "Object.keys(order)": "apply Object.keys to a Java map",
    "Object.values(letters)": "apply Object.values to a Java list",
    "Object.entries(tree)": "apply Object.entries to a Spin node",
    "Object.assign({}, order)": "apply Object.assign to a Java map",
    "Reflect.ownKeys(day)": "apply Reflect.ownKeys to a Java Date",
    '"role" in order': "containsKey(key)",
    'order.hasOwnProperty("role")': "containsKey(key)",
    "({...letters})": "copy the properties of a Java list",
    "for (var key in tags) {}": "list the properties of a Java collection",
    "for (var key in user) {}": "list the properties of an object",
    "user.other = 1": "add the property other",
    "user.getAge()": "member getAge",
    "order.keySet().length": "Use size()",
    "order.keySet()[0]": "member 0 of",
    "queue.length": "Use size()",
    "tags.map(String)": "member map of",
    "order.entrySet().iterator().next().key": "Use getKey() and getValue()",
    "order.entries": "member entries of a Java map",
    "letters.sort()": "Java's sort takes 1",
    'letters[5] = "z"': "set the property 5",
    "letters.subList(0, 1).clear()": "change the subList",
    "letters.add({}); String(letters)": "holds an array or a script's object",
    "execution.businessKey": "Write execution.getBusinessKey()",
    'execution.setVariable("at", new Date())': "Store new java.util.Date(",
    'execution.setVariable("at", {days: [new Date()]})': "Store new java.util.Date(",
    'execution.setVariable("nodes", [tree])': "cannot hold a Spin node",
    'new Date("week 1")': "Use the format of ISO 8601",
    "mailService.send(text)": "no variable mailService",
    'shared.put("b", 1); String(shared)': UNKNOWN_ORDER,
    "for (var it of new java.util.HashSet([order, hashed])) {}": UNKNOWN_ORDER,
    # The capacity of this set depends on how Camunda 7 has stored it.
    "noTags.add(4); noTags.add(1); noTags.add(16); String(noTags)": UNKNOWN_ORDER,
    "var all = new java.util.HashSet(); for (var at = 0; at < 9; at++) all.add(at * 64); String(all)": UNKNOWN_ORDER,
    f"{SORT_WITH_TIES} sort(33, 3, (a, b) => a.key > b.key ? 1 : -1)": "Let it return 0 for equal items",
}

SAME_AS_JAVA = [
    'return ["other" in order, order.hasOwnProperty("other"), 0 in letters, letters.hasOwnProperty(3), order.other]',
    (
        "var {role, ...rest} = order; return [role, Object.keys(rest), Object.keys({...order}), "
        "JSON.stringify({...hashed})]"
    ),
    'return [S("{}").prop("it", order).prop("it").toString(), JSON.stringify([letters, day, new java.util.HashMap()])]',
    "var all = []; for (var key in byId) all.push(typeof key); for (key in letters) all.push(typeof key); return all",
    "var all = []; for (var [key, value] of hashed) all.push(key, value); return [all, Object.fromEntries(byId)[7]]",
    'print("Order: " + JSON.stringify(order), JSON.stringify(tree), "" + user); return [tree.other, day.time]',
    "return [letters.sort((a, b) => b.localeCompare(a)), String(letters), letters.sort(null), letters.clear()]",
    (
        "var all = []; letters.forEach((it, index) => all.push(index)); "
        "letters.toArray().forEach((it, index) => all.push(index)); return all"
    ),
    'return [names.push("c"), String(names), names.pop(), letters.push("d"), letters.shift(), "" + letters.toArray()]',
    (
        "return [tags, order.values(), letters].map(Array.isArray).concat(letters.constructor === Array, "
        "order instanceof Map)"
    ),
    "return [hashed instanceof java.util.LinkedHashMap, order instanceof java.util.HashMap, day.constructor === Date]",
    (
        'var keys = hashed.keySet(), part = letters.subList(0, 2); hashed.put("b", 1); letters.set(0, "z"); '
        "return [keys, part]"
    ),
    'order.keySet().remove("role"); order.values().removeIf((it) => it === null); return [order]',
    'try { for (var key in order) order.put(key + "2", 1) } catch (error) { return [error] }',
    (
        'return [order.items.contains({id: 1}), letters.equals(["b", "a", "c"]), tree.prop("a").hasProp("0"), '
        "S(tree) === tree]"
    ),
    (
        "var all = new java.util.HashMap(), texts = []; "
        'for (var at = 0; at < 26; at++) { all.put("key" + at, at); '
        "if (at % 6 == 0) texts.push(String(all)) } return texts"
    ),
    (
        'var copy = new java.util.HashMap(order), small = new java.util.HashMap(2); copy.put("Aa", 1); '
        'copy.put("BB", 1); '
        'small.putAll(copy); copy.remove("Aa"); copy.put("Aa", 2); return [copy, small, new java.util.TreeMap(copy)]'
    ),
    'return [new java.util.HashSet([1.5, true, null, "a", large, day, real, -3, 70000, day.getTime()])]',
    "return [large.constructor === Number, Object(large) === large, (function () { return typeof this }).call(large)]",
    'Number.prototype.kind = function () { "use strict"; return typeof this }; return [large.kind()]',
    "var fixed = Object.freeze({a: 1}); fixed.a += 1; return [fixed.a]",
    '"use strict"; var fixed = Object.freeze({a: 1}); try { fixed.a += 1 } catch (error) { return [error.name] }',
    (
        'var own = new Date(day); return ["" + own, own.toTimeString(), new Date(1814389600250), '
        'own.toLocaleString("en-US")]'
    ),
    'return ["01/31/2027", "Jan 31, 2027", "2027-01-31", "1/31/2027 10:00", "2027-01-31T10:00:00+01"].map(Date.parse)',
    'var due = new java.util.Date(day.getTime() + 1); execution.setVariable("due", due); return [due.after(day), due]',
    (
        f"{SORT_WITH_TIES} return [sort(130, 20, (a, b) => a.key > b.key ? 1 : -1), sort(257, 20, (a, "
        "b) => a.key < b.key ? -1 : 1)]"
    ),
    (
        'return [() => JSON.parse("<p>"), () => nothing.a, () => tree.prop("b"), () => S("{"), () => letters.get(3)]'
        ".map((fail) => { try { fail() } catch (error) { return error } })"
    ),
    (
        'var error = new org.camunda.bpm.engine.delegate.BpmnError("NO", "why"); '
        "return [error, error.getErrorCode(), error.code]"
    ),
]

ORDINARY_SCRIPTS = [
    (
        'var counts = new java.util.HashMap(); for (var it of "to be or not to be".split(" ")) counts.put(it, '
        "counts.getOrDefault(it, 0) + 1); return [counts]"
    ),
    'for (var key in hashed) execution.setVariable("copy_" + key, hashed[key]); return []',
    (
        "var it = order.keySet().iterator(); while (it.hasNext()) if (order.get(it.next()) == null) it.remove(); "
        "return [order]"
    ),
    "var rate = 0.035 / 12; return [250000 * rate * Math.pow(1 + rate, 240) / (Math.pow(1 + rate, 240) - 1)]",
    "Array.prototype.last = function () { return this[this.length - 1] }; return [letters.last()]",
    (
        "Date.prototype.next = function () { return new Date(this.valueOf() + 86400000) }; "
        "return [day.next().toISOString()]"
    ),
    (
        "class Cart { static of(rows) { return new this(rows) } constructor(rows) { this.count = rows.size() } }; "
        "return [Cart.of(letters).count]"
    ),
    "try { return [missing.length] } catch (error) { return [error] }",
]

# What a script writes about the variables that the one before it has stored.
AFTER_OWN_VALUES = [
    'JSON.stringify(own), Object.keys(own), "b" in own, own.hasOwnProperty("b"), typeof own.get, own, own.rows',
    "own.letters, own.letters.size(), own.rows[0].id, rows[0].tags, rows instanceof Array",
    'rows.push({id: 1}), rows.sort((a, b) => a.id - b.id).length, own.c = "new"',
]
