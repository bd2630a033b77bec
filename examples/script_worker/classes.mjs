// Follows the Java classes that JSON does not tell, such as Long. An expression tells a Long from an Integer, so a
// collection either keeps the classes of its items, or its script fails.
import { Unsupported } from "./unsupported.mjs";

const NOT_IN_JSON = /java\.lang\.(Short|Long|Float|Double)|java\.util\.(Date|UUID)|java\.(math|time)\.|Map<java\.lang\.Integer|\[[SJFD]/;
const PRIMITIVES = { Z: "Boolean", S: "Short", I: "Integer", J: "Long", F: "Float", D: "Double" };

// The Java class of each collection that a variable or a constructor has given.
export const classNames = new WeakMap();
// The collections that have got the class of their items from another.
const copies = new WeakSet();

export function needsClass(className) {
  return NOT_IN_JSON.test(className ?? "");
}

// Returns the class of a collection's items, after that of its keys if it is a map.
export function listArguments(className = "") {
  if (className.startsWith("[")) {
    const item = className.slice(1);
    return [item in PRIMITIVES ? `java.lang.${PRIMITIVES[item]}` : item.replace(/^L(.*);$/, "$1")];
  }
  const found = [""];
  let depth = 0;
  for (const character of className.match(/<(.*)>/)?.[1] ?? "") {
    depth += { "<": 1, ">": -1 }[character] ?? 0;
    if (character === "," && depth === 0) found.push("");
    else found[found.length - 1] += character;
  }
  return found.filter(Boolean);
}

export function recordClasses(collection, className) {
  classNames.set(collection, className);
  const itemClass = listArguments(className).at(-1);
  if (!needsClass(itemClass)) return;
  for (const item of Object.values(collection)) {
    if (item !== null && typeof item === "object") recordClasses(item, itemClass);
  }
}

// Call this before a collection gets the items of another.
export function inheritClasses(target, source) {
  const sourceClass = classNames.get(source);
  const targetClass = classNames.get(target);
  const wanted = listArguments(sourceClass).join();
  if (!wanted || listArguments(targetClass).join() === wanted) return;
  if (!needsClass(sourceClass) && !needsClass(targetClass)) return;
  if (!targetClass?.startsWith("java.util.") || Object.keys(target).length) {
    throw new Unsupported(`The items of a ${sourceClass} would lose their class among other items.`);
  }
  classNames.set(target, `${targetClass.replace(/<.*/, "")}<${wanted}>`);
  copies.add(target);
}

function fitsClass(item, className) {
  if (/Short|Long|BigInteger/.test(className)) return Number.isInteger(item);
  return typeof item === (/Float|Double|BigDecimal/.test(className) ? "number" : "string");
}

// Returns the class of the single values in a collection if an item that leaves it would lose that class, or "".
export function findFragileClass(className) {
  const itemClass = listArguments(className).at(-1);
  if (itemClass) return findFragileClass(itemClass);
  // A Double with a fraction stays one.
  return needsClass(className) && className !== "java.lang.Double" ? className : "";
}

// Call this before a collection is stored with this class. `fragileClasses` are those of the collections that were read.
export function checkClasses(collection, className, fragileClasses) {
  const itemClass = listArguments(className).at(-1);
  for (const item of Object.values(collection).filter((each) => each !== null)) {
    if (typeof item === "object") {
      const ownClass = classNames.get(item);
      if (needsClass(ownClass) && listArguments(ownClass).join() !== listArguments(itemClass).join()) {
        throw new Unsupported(`A ${ownClass} would lose its class in another collection. Give it a variable of its own.`);
      }
      checkClasses(item, itemClass, fragileClasses);
    } else if (copies.has(collection) && needsClass(itemClass) && !fitsClass(item, itemClass)) {
      throw new Unsupported(`A copy of a collection of ${itemClass} cannot hold other values.`);
    } else if (!itemClass) {
      const lost = fragileClasses.find((each) => fitsClass(item, each));
      if (lost) throw new Unsupported(`A new collection may have lost the class ${lost}. Copy the whole one, and change that.`);
    }
  }
}
