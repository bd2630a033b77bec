// The entries of a map or a set, which finds a key by Java's `equals` and lists them in Java's order.
import { JavaException } from "./errors.mjs";
import { guesses, haveSameKey } from "./guesses.mjs";
import { realm } from "./realm.mjs";
import { Unsupported } from "./unsupported.mjs";
import { areEqual, identify, nameSingleClass } from "./values.mjs";

// `digits` has a Long key as it was stored, which JavaScript may have rounded.
export function makeEntry(key, value, digits) {
  const keyClass = nameSingleClass(key);
  return { key, value, digits, keyClass, id: digits ? `${keyClass} ${digits}` : identify(key) ?? key };
}

export function throwConcurrentChange() {
  throw new JavaException("java.util.ConcurrentModificationException");
}

export class Table {
  #entries;
  #order;
  // Counts the additions and removals.
  changes = 0;
  hasRemoved = false;

  // `findOrder` gets the entries without their duplicates.
  constructor(entries, findOrder) {
    this.#entries = new Map(entries.map((entry) => [entry.id, entry]));
    this.#order = findOrder(this.listInAnyOrder());
  }

  get size() { return this.#entries.size; }
  get firstKeyClass() { return this.#entries.values().next().value?.keyClass; }

  findById(id) { return this.#entries.get(id); }

  find(key) {
    const id = identify(key);
    if (this.#entries.has(id ?? key)) return this.#entries.get(id ?? key);
    if (id === null) return this.#entries.values().find((entry) => areEqual(key, entry.key));
    if (!guesses.areMade || key === null || nameSingleClass(key) === this.firstKeyClass) return undefined;
    return this.#entries.values().find((entry) => haveSameKey(key, entry.key));
  }

  add(entry) {
    this.#entries.set(entry.id, entry);
    this.#order.noteAdded(entry, this.size, () => this.listInAnyOrder());
    this.changes++;
  }

  remove(entry) {
    this.#entries.delete(entry.id);
    this.#order.noteRemoved(entry);
    this.hasRemoved = true;
    this.changes++;
  }

  clear() { for (const entry of this.listInAnyOrder()) this.remove(entry); }
  reserve(size) { this.#order.reserve(size, () => this.listInAnyOrder()); }
  listInAnyOrder() { return [...this.#entries.values()]; }
  listToStore() { return this.#order.arrange(this.listInAnyOrder()); }

  list() {
    if (!this.#order.isKnown(this.listInAnyOrder()) && !realm.isLogging) {
      throw new Unsupported(
        "The script worker cannot tell in which order Java lists this set or map. " +
        "Copy it into a TreeSet or a TreeMap, or keep its items in a LinkedHashSet or a LinkedHashMap from the start.",
      );
    }
    return this.listToStore();
  }

  // Returns a cursor over what `read` makes of each entry.
  openCursor(read) {
    const entries = this.list();
    let position = 0;
    let expectedChanges = this.changes;
    return {
      hasNext: () => position < entries.length,
      next: () => (this.changes === expectedChanges ? read(entries[position++]) : throwConcurrentChange()),
      remove: () => {
        this.remove(entries[position - 1]);
        expectedChanges++;
      },
    };
  }
}
