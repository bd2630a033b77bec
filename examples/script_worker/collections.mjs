// Java's lists, sets and arrays, as Camunda 7 gives them to a script.
import { ANY, JavaClass } from "./classes.mjs";
import { JavaException } from "./errors.mjs";
import { DOUBLE, FLOAT, INTEGER, LONG, makeNumber, SHORT, toPlain, writeAsJava } from "./numbers.mjs";
import { findJava, JavaObject, listNames } from "./objects.mjs";
import { compareNaturally } from "./order.mjs";
import { realm } from "./realm.mjs";
import { sortAsJava } from "./sorting.mjs";
import { makeEntry, throwConcurrentChange } from "./table.mjs";
import { Unsupported } from "./unsupported.mjs";
import { areEqual, nameSingleClass } from "./values.mjs";

const OBJECT_ARRAY = new JavaClass("[Ljava.lang.Object;");
const INDEX = /^(0|[1-9]\d*)$/;

// Returns the items of a method's argument, which is a collection of Java or an array of the script.
export function listItems(collection, method = "list") {
  const items = findJava(collection)?.[method]?.() ?? collection;
  if (!Array.isArray(items)) throw new Unsupported("A method of a Java collection has got something else than a collection.");
  return Array.from(items, (item) => item ?? null);
}

function findItem(items, wanted) {
  // An application's class may have any `equals`, but each of its objects equals itself.
  const same = findJava(wanted)?.type?.isOfApplication ? items.indexOf(wanted) : -1;
  return same < 0 ? items.findIndex((item) => areEqual(wanted, item)) : same;
}

// Java has texts of its own for an array and for a script's object, which say little about the content.
export function writeItem(item) {
  if (findJava(item) ? findJava(item).type?.isArray : item !== null && !nameSingleClass(item)) {
    if (realm.isLogging) return String(item);
    throw new Unsupported("The script worker cannot make a text of a Java collection that holds an array or a script's object.");
  }
  return writeAsJava(item);
}

export class JavaIterator extends JavaObject {
  static methods = listNames("hasNext next remove");
  static noun = "a Java iterator";
  static advice = "Use hasNext, next and remove.";

  #cursor;
  #canRemove = false;

  constructor(cursor) {
    super();
    this.#cursor = cursor;
  }

  hasNext() { return this.#cursor.hasNext(); }

  next() {
    if (!this.hasNext()) throw new JavaException("java.util.NoSuchElementException");
    this.#canRemove = true;
    return this.#cursor.next();
  }

  remove() {
    if (!this.#canRemove) throw new JavaException("java.lang.IllegalStateException");
    this.#canRemove = false;
    this.#cursor.remove();
  }

  *iterate() { while (this.hasNext()) yield this.next(); }
}

// A subclass has `type`, `size`, `list`, `listToStore`, `iterator`, `add` and `removeIf`.
export class JavaCollection extends JavaObject {
  static methods = listNames(`
    add addAll clear contains containsAll equals forEach isEmpty iterator remove removeAll removeIf retainAll size toArray toString
  `);
  static noun = "a Java collection without positions";
  static advice = "Use size(), contains(item) or for (item of it), or make an array with Array.from(it).";

  isEmpty() { return this.size() === 0; }
  contains(item) { return findItem(this.listToStore(), item) >= 0; }
  containsAll(items) { return listItems(items, "listToStore").every((item) => this.contains(item)); }
  equals(other) { return other === this.facade; }
  toArray() { return new JavaArray(OBJECT_ARRAY, [...this.list()]); }
  toString() { return `[${this.list().map(writeItem).join(", ")}]`; }
  clear() { this.removeIf(() => true); }
  removeAll(items) { return this.#removeBy(items, true); }
  retainAll(items) { return this.#removeBy(items, false); }
  iterate() { return this.iterator().iterate(); }
  forEach(visit) { for (const item of this.iterator().iterate()) visit(item); }

  #removeBy(collection, isContained) {
    const items = listItems(collection, "listToStore");
    return this.removeIf((item) => (findItem(items, item) >= 0) === isContained);
  }

  addAll(items) {
    const formerSize = this.size();
    for (const item of listItems(items)) this.add(item);
    return this.size() > formerSize;
  }

  remove(item) {
    let isFound = false;
    return this.removeIf((each) => !isFound && (isFound = areEqual(item, each)));
  }
}

// The part of a table that a set, a queue or a view of a map shows.
export class TableView extends JavaCollection {
  constructor(type, table, readEntry) {
    super();
    this.type = type;
    this.table = table;
    this.readEntry = readEntry;
  }

  size() { return this.table.size; }
  list() { return this.table.list().map(this.readEntry); }
  listToStore() { return this.table.listToStore().map(this.readEntry); }
  iterator() { return new JavaIterator(this.table.openCursor(this.readEntry)); }
  add(_) { this.refuse("add an item to", "Copy it first: new java.util.ArrayList(it)."); }

  equals(other) {
    if (!this.type.isSet) return super.equals(other);
    return Boolean(findJava(other)?.type?.isSet) && findJava(other).size() === this.size() && this.containsAll(other);
  }

  removeIf(test) {
    const removed = this.table.listToStore().filter((entry) => toPlain(test(this.readEntry(entry))));
    for (const entry of removed) this.table.remove(entry);
    return removed.length > 0;
  }
}

export class KeySet extends TableView {
  contains(item) { return this.table.find(item) !== undefined; }

  remove(item) {
    const entry = this.table.find(item);
    if (entry) this.table.remove(entry);
    return entry !== undefined;
  }
}

export class JavaSet extends KeySet {
  constructor(type, table) { super(type, table, (entry) => entry.key); }

  add(item) {
    if (this.contains(item)) return false;
    this.table.add(makeEntry(item));
    return true;
  }

  // A sorted set need not know the order of what it gets.
  addAll(items) { return super.addAll(this.type.order === "natural" ? listItems(items, "listToStore") : items); }
}

// What Camunda 7 shows as an array. It inherits each method of JavaScript's arrays that Java has no name for.
export class Sequence extends JavaCollection {
  static parent = "Array";
  static noun = "a Java list or array";
  static advice = "Make a JavaScript array with Array.from(it).";

  #items;

  // A view of another object gives a function in place of its items.
  constructor(type, items) {
    super();
    this.type = type;
    this.#items = items;
  }

  get items() { return typeof this.#items === "function" ? this.#items() : this.#items; }

  size() { return this.items.length; }
  list() { return this.items; }
  listToStore() { return this.items; }
  // Each change passes here, so that a subclass can refuse it.
  change(start, count, ...items) { return this.items.splice(start, count, ...items); }

  read(name) {
    if (name === "length") return this.size();
    return INDEX.test(name) ? this.items[name] : super.read(name);
  }

  has(name) { return name === "length" || (INDEX.test(name) ? name < this.size() : super.has(name)); }

  write(name, value) {
    if (name === "length" && value <= this.size()) this.change(Number(value), this.size() - value);
    else if (INDEX.test(name) && name <= this.size()) this.change(Number(name), 1, value);
    else this.refuse(`set the property ${name} of`, "Add one item at a time, with add.");
  }

  // Methods such as `pop` delete an item before they set the length. In Camunda 7, only the second step has an effect.
  erase() {}
  listKeys() { return this.items.map((_, index) => String(index)); }
  stringify() { return this.facade; }
  *iterate() { for (let index = 0; index < this.size(); index++) yield this.items[index]; }
}

export class JavaArray extends Sequence {
  static methods = [];
  static lacking = ["toString"];

  toPrimitive() { return this.items.join(); }

  change(start, count, ...items) {
    if (start + count > this.size() || count !== items.length) this.refuse("change the length of");
    return super.change(start, count, ...items.map((item) => this.#convert(item)));
  }

  // A number that is put into an array of numbers gets the array's class.
  #convert(item) {
    const className = this.type.findItem(0).name;
    if (item === null || ![SHORT, INTEGER, LONG, FLOAT, DOUBLE].includes(className)) return item;
    const number = toPlain(item);
    if (typeof number !== "number" || !(Number.isInteger(number) || [FLOAT, DOUBLE].includes(className))) {
      throw new TypeError(`An array of ${className} cannot hold ${number}.`);
    }
    return makeNumber(number, className);
  }
}

export class JavaList extends Sequence {
  static methods = [...super.methods, ...listNames("get getFirst getLast set indexOf lastIndexOf sort subList")];
  static overloaded = ["add", "addAll"];
  static lacking = listNames(`
    addFirst addLast ensureCapacity listIterator parallelStream removeFirst removeLast replaceAll reversed
    spliterator stream trimToSize
  `);

  #checkIndex(given, isInsertion = false) {
    const index = toPlain(given);
    if (!Number.isInteger(index)) throw new TypeError(`The index ${index} is no whole number.`);
    const size = this.size();
    if (index >= 0 && index < size + Number(isInsertion)) return index;
    const isTerse = isInsertion || this instanceof LinkedList;
    const message = isTerse ? `Index: ${index}, Size: ${size}` : `Index ${index} out of bounds for length ${size}`;
    throw new JavaException("java.lang.IndexOutOfBoundsException", message);
  }

  #getEnd(position) {
    if (this.isEmpty()) throw new JavaException("java.util.NoSuchElementException");
    return this.items.at(position);
  }

  #replaceItems(items) {
    this.change(0, this.size());
    for (const item of items) this.add(item);
  }

  get(index) { return this.items[this.#checkIndex(index)]; }
  getFirst() { return this.#getEnd(0); }
  getLast() { return this.#getEnd(-1); }
  set(index, item) { return this.change(this.#checkIndex(index), 1, item)[0]; }
  indexOf(item) { return findItem(this.items, item); }
  lastIndexOf(item) { return this.items.findLastIndex((each) => areEqual(item, each)); }

  add(first, ...rest) {
    if (rest.length) this.change(this.#checkIndex(first, true), 0, rest[0]);
    else this.change(this.size(), 0, first);
    return rest.length ? null : true;
  }

  addAll(first, ...rest) {
    const start = rest.length ? this.#checkIndex(first, true) : this.size();
    const items = listItems(rest.length ? rest[0] : first);
    for (const [offset, item] of items.entries()) this.add(start + offset, item);
    return items.length > 0;
  }

  // As in Camunda 7, a whole number of any class is an index.
  remove(item) {
    if (Number.isInteger(toPlain(item))) return this.change(this.#checkIndex(item), 1)[0];
    const index = this.indexOf(item);
    return index >= 0 && this.change(index, 1).length > 0;
  }

  removeIf(test) {
    const kept = this.items.filter((item) => !toPlain(test(item)));
    const isChanged = kept.length < this.size();
    this.#replaceItems(kept);
    return isChanged;
  }

  equals(other) {
    const isList = findJava(other) ? findJava(other) instanceof JavaList : Array.isArray(other);
    return isList && other.length === this.size() && this.items.every((item, index) => areEqual(item, other[index]));
  }

  sort(compare) {
    const classes = new Set(this.items.map(nameSingleClass));
    if (compare === null && this.size() > 1 && (classes.size > 1 || classes.has(""))) {
      this.refuse("sort items without one common class in", "Give sort a function.");
    }
    this.#replaceItems(sortAsJava(this.items, compare ?? compareNaturally));
  }

  subList(start, end) {
    const last = this.#checkIndex(end, true);
    if (start > last) throw new JavaException("java.lang.IllegalArgumentException", `fromIndex(${start}) > toIndex(${end})`);
    return new SubList(this, this.#checkIndex(start, true), last);
  }

  iterator() {
    let position = 0;
    let expectedSize = this.size();
    return new JavaIterator({
      hasNext: () => position !== this.size(),
      next: () => (this.size() === expectedSize ? this.items[position++] : throwConcurrentChange()),
      remove: () => {
        this.change(--position, 1);
        expectedSize--;
      },
    });
  }
}

// Java has a `push` and a `pop` for this list, which work at its beginning.
export class LinkedList extends JavaList {
  static methods = [...super.methods, "push", "pop"];
  static lacking = [...super.lacking, ...listNames(`
    descendingIterator element offer offerFirst offerLast peek peekFirst peekLast poll pollFirst pollLast
    removeFirstOccurrence removeLastOccurrence
  `)];

  push(item) { this.add(0, item); }

  pop() {
    if (this.isEmpty()) throw new JavaException("java.util.NoSuchElementException");
    return this.remove(0);
  }
}

// A part of a list, which shows the changes of that list's items.
class SubList extends JavaList {
  constructor(whole, start, end) {
    const formerSize = whole.size();
    super(ANY, () => (whole.size() === formerSize ? whole.items.slice(start, end) : throwConcurrentChange()));
  }

  change() { this.refuse("change the subList of", "Change the list itself, or a copy: new java.util.ArrayList(part)."); }
}
