// Java's maps, and the objects of an application's own classes, as Camunda 7 gives them to a script.
import { ANY, DATE, hasDeclarations, JavaClass, STRING } from "./classes.mjs";
import { KeySet, Sequence, TableView, writeItem } from "./collections.mjs";
import { DECLARE, guesses, isEvidentField } from "./guesses.mjs";
import { DOUBLE, FLOAT, INTEGER, LONG, makeNumber, NUMBER_CLASSES, toJava, toPlain } from "./numbers.mjs";
import { findJava, JavaObject, listNames } from "./objects.mjs";
import { realm } from "./realm.mjs";
import { makeEntry, throwConcurrentChange } from "./table.mjs";
import { Unsupported } from "./unsupported.mjs";
import { areEqual, OpaqueValue } from "./values.mjs";

const ORDERED_SET = new JavaClass("java.util.LinkedHashSet");

function readKey({ key, digits }) {
  if (digits && !Number.isSafeInteger(toPlain(key))) throw new Unsupported(`The key ${digits} is not exact in JavaScript.`);
  return key;
}

// A plain object of the script counts too.
function isMap(value) {
  if (findJava(value)) return findJava(value) instanceof JavaMap;
  return value !== null && typeof toPlain(value) === "object" && !(Symbol.iterator in value);
}

// Returns the entries of a method's argument.
function listEntries(map, method) {
  if (!isMap(map)) throw new Unsupported("A method of a Java map has got something else than a map or a plain object.");
  if (findJava(map)) return findJava(map).table[method]();
  return Object.entries(map).map(([key, value]) => makeEntry(key, value ?? null));
}

// Camunda 7 shows an entry as an array of its key and its value too.
export class MapEntry extends Sequence {
  static methods = listNames("getKey getValue setValue equals toString");
  static noun = "an entry of a Java map";
  static advice = "Use getKey() and getValue().";

  #entry;

  constructor(entry) {
    super(null, () => [readKey(entry), entry.value]);
    this.#entry = entry;
  }

  getKey() { return this.items[0]; }
  getValue() { return this.#entry.value; }
  toString() { return `${this.getKey()}=${writeItem(this.getValue())}`; }
  change() { this.refuse("change", "Use setValue."); }

  setValue(value) {
    const former = this.getValue();
    this.#entry.value = value;
    return former;
  }

  equals(other) {
    const entry = findJava(other);
    return entry instanceof MapEntry && areEqual(this.getKey(), entry.getKey()) && areEqual(this.getValue(), entry.getValue());
  }
}

// Its entries are also its properties, where a key such as `size` hides the method of that name.
export class JavaMap extends JavaObject {
  static methods = listNames(`
    clear containsKey containsValue entrySet equals forEach get getOrDefault isEmpty keySet put putAll putIfAbsent remove
    size toString values
  `);
  static overloaded = ["remove"];
  static lacking = listNames(`
    compute computeIfAbsent computeIfPresent merge replace replaceAll delete entries has keys set
    firstEntry firstKey lastEntry lastKey pollFirstEntry pollLastEntry putFirst putLast reversed
    ceilingEntry ceilingKey comparator descendingKeySet descendingMap floorEntry floorKey headMap higherEntry higherKey
    lowerEntry lowerKey navigableKeySet sequencedEntrySet sequencedKeySet sequencedValues subMap tailMap
  `);
  static parent = "Map";
  static noun = "a Java map";
  static advice = "Use get(key), containsKey(key) or for (key in map), or make a JavaScript object with { ...map }.";

  #type;
  #keys;
  #values;
  #entries;

  constructor(type, table) {
    super();
    this.#type = type;
    this.table = table;
  }

  // A key that the script has removed is absent in Camunda 7 too.
  get type() { return this.table.hasRemoved && this.#type.origins.length ? this.#type.withoutOrigins() : this.#type; }

  get keyClass() { return this.table.firstKeyClass ?? this.type.keyName; }

  #store(entry) {
    const found = this.table.findById(entry.id);
    if (found) {
      found.value = entry.value;
    } else if (entry.keyClass === this.keyClass || (this.isEmpty() && [STRING, INTEGER, LONG].includes(entry.keyClass))) {
      this.table.add({ ...entry });
    } else {
      throw new Unsupported(`The keys of a map must be all Strings, all Integers or all Longs, and ${entry.key} does not fit.`);
    }
  }

  #hasKey(key) { return this.table.find(key) !== undefined; }

  #checkAbsent(key) {
    const origin = typeof key === "string" && this.type.findOriginWith(key);
    if (!origin) return false;
    throw new Unsupported(
      `A decision has made this map from an object of ${origin}, whose JSON had no ${key}. If that is a field, declare its `
      + "initial value in JAVA_CLASSES, and evaluate the decision again or add the entry to the variable. "
      + `If the class has no such field, declare "${key}": null.`,
    );
  }

  size() { return this.table.size; }
  isEmpty() { return this.size() === 0; }
  get(key) { return this.getOrDefault(key, null); }
  getOrDefault(key, fallback) { return this.containsKey(key) ? this.table.find(key).value : fallback; }
  containsKey(key) { return this.#hasKey(key) || this.#checkAbsent(key); }
  containsValue(value) { return this.values().contains(value); }
  keySet() { return this.#keys ??= new KeySet(ORDERED_SET, this.table, readKey); }
  values() { return this.#values ??= new TableView(ANY, this.table, (entry) => entry.value); }
  entrySet() { return this.#entries ??= new TableView(ORDERED_SET, this.table, (entry) => new MapEntry(entry).facade); }
  clear() { this.table.clear(); }
  toString() { return `{${this.table.list().map(({ key, digits, value }) => `${digits ?? key}=${writeItem(value)}`).join(", ")}}`; }

  forEach(visit) {
    const { changes } = this.table;
    for (const entry of this.table.list()) visit(readKey(entry), entry.value);
    if (changes !== this.table.changes) throwConcurrentChange();
  }

  equals(other) {
    if (!isMap(other)) return false;
    const entries = listEntries(other, "listInAnyOrder");
    return entries.length === this.size() && entries.every(({ id, value }) => {
      const own = this.table.findById(id);
      return own !== undefined && areEqual(own.value, value);
    });
  }

  put(key, value) {
    const former = this.table.find(key)?.value ?? null;
    this.#store(makeEntry(key, value));
    return former;
  }

  putIfAbsent(key, value) { return this.get(key) ?? this.put(key, value); }

  putAll(other) {
    // A sorted map need not know the order of what it gets.
    const entries = listEntries(other, this.type.order === "natural" ? "listInAnyOrder" : "list");
    this.table.reserve(entries.length);
    for (const entry of entries) this.#store(entry);
  }

  remove(key, ...expected) {
    const former = this.table.find(key)?.value ?? null;
    const isRemoved = this.#hasKey(key) && (!expected.length || areEqual(expected[0], former));
    if (isRemoved) this.table.remove(this.table.find(key));
    return expected.length ? isRemoved : former;
  }

  #checkName(name) {
    if (this.keyClass !== STRING && /^-?\d+$/.test(name)) {
      throw new Unsupported(`Brackets lose the class of the key ${name}. Use the methods get and put of its map.`);
    }
    return name;
  }

  read(name) {
    if (this.#hasKey(this.#checkName(name))) return this.get(name);
    const method = super.read(name);
    if (method === undefined) this.#checkAbsent(name);
    return method;
  }

  write(name, value) { this.put(this.#checkName(name), value); }
  erase(name) { this.remove(this.#checkName(name)); }
  iterate() { return this.entrySet().iterate(); }
  listKeys() { return this.keySet().iterate(); }

  stringify() {
    if (this.isEmpty()) return {};
    return super.stringify('Write JSON.stringify({ ...map }), or for nested maps S("{}").prop("it", map).prop("it").toString().');
  }

  // Camunda 7 finds no entry in this way, which is hardly what a script means.
  has(name) { return this.#hasKey(this.#checkName(name)) ? this.refuse(`look for the property ${name} in`) : super.has(name); }

  listCopiedKeys() {
    if (this.keyClass !== STRING) this.refuse("copy keys that are numbers from", "Use Object.fromEntries(map).");
    return this.keySet().list();
  }

  describe(name) {
    return this.#hasKey(name) ? { value: this.get(name), writable: true, enumerable: true, configurable: true } : undefined;
  }
}

// The worker has only the JSON of such an object. It gives each property a public field, a getter and a setter.
export class ApplicationObject extends JavaObject {
  static noun = "an object of an application's class";
  static advice = "Use the properties of its JSON, or declare the initial value of one that it leaves out in JAVA_CLASSES.";

  keyClass = STRING;

  constructor(type, table) {
    super();
    this.type = type;
    this.table = table;
  }

  isLacking(name) { return /^((get|is|set)[A-Z]|(equals|hashCode|clone)$)/.test(name); }
  refuse(action, advice = ApplicationObject.advice) { super.refuse(action, `Its class is ${this.type.name}. ${advice}`); }
  has(name) { return this.table.find(name) !== undefined || super.has(name); }
  equals(other) { return findJava(other) instanceof ApplicationObject && this.refuse("compare", "Compare its properties."); }
  toString() { return realm.isLogging ? this.type.name : super.toString(); }

  #checkDeclared({ key, value }) {
    if (!this.type.findField(key) && !isEvidentField(value)) {
      throw new Unsupported(`JSON does not tell the Java type of ${key} in ${this.type.name}. ${DECLARE}`);
    }
  }

  #readField({ key, value }) {
    const opaque = findJava(value) instanceof OpaqueValue ? findJava(value) : {};
    if (opaque.singleClass === LONG) throw new Unsupported(`The number ${opaque.json} is not exact in JavaScript.`);
    if (opaque.singleClass === DATE) {
      throw new Unsupported(`The Date ${key} of ${this.type.name} has a format of its own. Declare it as String.`);
    }
    if (hasDeclarations()) this.#checkDeclared({ key, value });
    guesses.areMade ||= !this.type.findField(key)?.isExact && !isEvidentField(value);
    return value;
  }

  read(name) {
    const field = this.table.find(name);
    if (field) return this.#readField(field);
    const found = this.#findAccessor(name) ?? super.read(name);
    if (found === undefined && hasDeclarations()) {
      throw new Unsupported(`The JSON of ${this.type.name} has no ${name}. ${ApplicationObject.advice}`);
    }
    return found;
  }

  #findAccessor(name) {
    const [, verb, property] = /^(get|is|set)([A-Z].*)/.exec(name) ?? [];
    const field = verb && this.table.listInAnyOrder().find(({ key }) => key.toLowerCase() === property.toLowerCase());
    if (!field) return undefined;
    if (verb === "set") return (value) => this.write(field.key, toJava(value)) ?? null;
    this.#checkDeclared(field);
    return () => this.#readField(field);
  }

  write(name, value) {
    const field = this.table.find(name) ?? this.refuse(`add the property ${name} to`);
    const className = this.type.findField(name)?.name;
    const isNumber = typeof toPlain(value) === "number" && NUMBER_CLASSES.includes(className);
    if (isNumber && !Number.isInteger(toPlain(value)) && ![FLOAT, DOUBLE].includes(className)) {
      throw new TypeError(`The field ${name} is a ${className}, and cannot hold ${toPlain(value)}.`);
    }
    field.value = isNumber ? makeNumber(toPlain(value), className) : value;
  }
}
