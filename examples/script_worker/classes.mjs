// Follows the Java classes that JSON does not tell, such as Long. An expression tells a Long from an Integer, so a
// collection either keeps the classes of its items, or its script fails.
import { Unsupported } from "./unsupported.mjs";

const NOT_IN_JSON = /java\.lang\.(Short|Long|Float|Double)|java\.util\.(Date|UUID)|java\.(math|time)\.|Map<java\.lang\.Integer|\[[SJFD]/;
const PRIMITIVES = { Z: "Boolean", S: "Short", I: "Integer", J: "Long", F: "Float", D: "Double" };

// The Java class of each collection that a variable or a constructor has given.
export const classNames = new WeakMap();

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

function listCollections(collection) {
  return Object.values(collection).filter((item) => item !== null && typeof item === "object");
}

export function recordClasses(collection, className) {
  classNames.set(collection, className);
  const itemClass = listArguments(className).at(-1);
  if (needsClass(itemClass)) for (const item of listCollections(collection)) recordClasses(item, itemClass);
}

// Call this before a collection gets the items of another.
export function inheritClasses(target, source) {
  const sourceClass = classNames.get(source);
  if (!needsClass(sourceClass)) return;
  const wanted = listArguments(sourceClass).join();
  const targetClass = classNames.get(target);
  if (listArguments(targetClass).join() === wanted) return;
  if (!targetClass?.startsWith("java.util.") || Object.keys(target).length) {
    throw new Unsupported(`The items of a ${sourceClass} would lose their class among other items.`);
  }
  classNames.set(target, `${targetClass.replace(/<.*/, "")}<${wanted}>`);
}

// Call this before a collection is stored with this class.
export function checkClasses(collection, className) {
  const itemClass = listArguments(className).at(-1);
  for (const item of listCollections(collection)) {
    const ownClass = classNames.get(item);
    if (needsClass(ownClass) && listArguments(ownClass).join() !== listArguments(itemClass).join()) {
      throw new Unsupported(`A ${ownClass} would lose its class in another collection. Give it a variable of its own.`);
    }
    checkClasses(item, itemClass);
  }
}
