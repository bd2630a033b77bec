// Makes Java's collections: those of a variable, and those that a script asks for with `new`.
import { JavaClass } from "./classes.mjs";
import { JavaArray, JavaList, JavaSet, LinkedList, TableView } from "./collections.mjs";
import { ApplicationObject, JavaMap } from "./maps.mjs";
import { toPlain } from "./numbers.mjs";
import { findJava } from "./objects.mjs";
import { makeOrder, restoreOrder } from "./order.mjs";
import { makeEntry, Table } from "./table.mjs";
import { Unsupported } from "./unsupported.mjs";

// Each class that a script can make, with the one among them that it extends.
const PARENTS = {
  ArrayList: "", LinkedList: "", HashSet: "", LinkedHashSet: "HashSet", TreeSet: "",
  HashMap: "", LinkedHashMap: "HashMap", TreeMap: "",
};

function restoreTable(type, entries) {
  return new Table(entries, (distinct) => restoreOrder(type, distinct));
}

export function restoreList(type, items) {
  if (type.isSet) return new JavaSet(type, restoreTable(type, items.map((item) => makeEntry(item)))).facade;
  if (type.isArray) return new JavaArray(type, items).facade;
  if (/^java\.util\..*(Deque|Queue)$/.test(type.name)) {
    const entries = items.map((value, position) => makeEntry(position, value));
    return new TableView(type, restoreTable(type, entries), (entry) => entry.value).facade;
  }
  return new (type.name === "java.util.LinkedList" ? LinkedList : JavaList)(type, items).facade;
}

export function restoreMap(type, entries) {
  return new (type.isOfApplication ? ApplicationObject : JavaMap)(type, restoreTable(type, entries)).facade;
}

// The argument is a collection to copy, or a capacity.
function create(type, values) {
  const [argument] = values.map(toPlain);
  if (values.length > 1 || (values.length && !["number", "object"].includes(typeof argument))) {
    throw new Unsupported(`The script worker makes a ${type.name} only from nothing, a capacity or a collection.`);
  }
  const source = typeof argument === "object" ? argument : undefined;
  const capacity = typeof argument === "number" ? argument : undefined;
  const makeTable = (size) => new Table([], () => makeOrder(type, { capacity, size }));
  if (type.name.endsWith("Map")) {
    const map = new JavaMap(type, makeTable());
    if (source !== undefined) map.putAll(source);
    return map.facade;
  }
  const size = findJava(source)?.size?.() ?? source?.length;
  const collection = type.isSet ? new JavaSet(type, makeTable(size)) : findJava(restoreList(type, []));
  if (source !== undefined) collection.addAll(source);
  return collection.facade;
}

function defineClass(name) {
  const type = new JavaClass(`java.util.${name}`);
  function construct(...values) { return create(type, values); }
  function isInstance(value) {
    const java = findJava(value);
    if (!java?.type) return false;
    // Jackson reads the items of a variable as these two, unless their class is named.
    const usual = java instanceof JavaMap ? "LinkedHashMap" : "ArrayList";
    const isNamed = !["java.lang.Object", "java.util.List", "java.util.Map"].includes(java.type.name);
    const own = isNamed ? java.type.name.replace("java.util.", "") : usual;
    return own === name || PARENTS[own] === name;
  }
  return [type.name, Object.defineProperty(construct, Symbol.hasInstance, { value: isInstance })];
}

export const COLLECTION_CLASSES = Object.fromEntries(Object.keys(PARENTS).map(defineClass));
