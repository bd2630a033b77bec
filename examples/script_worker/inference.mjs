// Finds the class under which a value comes back from its JSON as it is, with the classes of all its items.
import { ANY, JavaClass, SCRIPT_MARK, STRING } from "./classes.mjs";
import { isList, listParts } from "./json.mjs";
import { DOUBLE, INTEGER, LONG, nameNumberClass, toPlain } from "./numbers.mjs";
import { findJava } from "./objects.mjs";
import { nameSingleClass } from "./values.mjs";

// A type has at most 1,000 characters, with its prefix "Object:".
export const MAX_CLASS_LENGTH = 993;
// The classes by which an expression reads an item. Any other, such as an application's enum, leaves that to the JSON.
const KNOWN = /^(\[|java\.lang\.(String|Boolean|Short|Integer|Long|Float|Double)$|java\.util\.(Date|UUID|.*(List|Set|Map))$|java\.(math|time)\.)/;

// Returns whether the JSON of a single value tells its class.
function isEvident(value) {
  if (findJava(value)?.singleClass === LONG) return true;
  if (nameNumberClass(value) === LONG) return nameNumberClass(toPlain(value)) !== INTEGER;
  return [STRING, "java.lang.Boolean", INTEGER, DOUBLE].includes(nameSingleClass(value));
}

function readKeyClass(map) {
  return findJava(map)?.keyClass ?? STRING;
}

class Inference {
  #isThorough;
  #marksScriptValues;

  // A thorough one names each inner collection that differs from a plain list or map, even if its items need no name.
  // That collection then stays what it is when an expression takes it out, as for a multi-instance activity.
  constructor(isThorough, marksScriptValues) {
    this.#isThorough = isThorough;
    this.#marksScriptValues = marksScriptValues;
  }

  // Returns the class of a collection, without those of its items.
  #findPlainClass(collection) {
    const type = findJava(collection)?.type;
    const usualName = isList(collection) ? "java.util.ArrayList" : "java.util.LinkedHashMap";
    if (!type) return new JavaClass(usualName, [], new Map(this.#marksScriptValues ? [SCRIPT_MARK] : []));
    return new JavaClass(type.name === ANY.name ? usualName : type.name, [], type.originMembers);
  }

  // Collections of the same kind can share a class.
  #nameKind(value) {
    if (nameSingleClass(value)) return nameSingleClass(value);
    const type = this.#findPlainClass(value);
    const details = this.#isThorough || type.isArray ? type.name : "";
    return [isList(value), type.isSet, type.meansScriptValue(false), readKeyClass(value), details, type.origins].join();
  }

  #fits(value, type, isInScriptValue) {
    if (value === null || value === undefined) return true;
    const single = nameSingleClass(value);
    if (type.hasLongs && [INTEGER, LONG].includes(single)) return single === LONG;
    if (single) return type.name === single || (isEvident(value) && !KNOWN.test(type.name));
    const own = this.#findPlainClass(value);
    const isOfScript = this.#marksScriptValues && !findJava(value);
    if (String(type.origins) !== String(findJava(value)?.type?.origins ?? [])) return false;
    if (type.meansScriptValue(isInScriptValue) !== isOfScript) return false;
    if (type.isSet !== own.isSet || type.isArray !== own.isArray) return false;
    if (!isList(value) && readKeyClass(value) !== type.keyName) return false;
    if (this.#isThorough && type.name === ANY.name && (isOfScript || !own.isUsual)) return false;
    if (this.#isThorough && !isOfScript && type.name !== own.name && !(type.isUsual && own.isUsual)) return false;
    return listParts(value).every(([key, item]) => this.#fits(item, type.findItem(key), isOfScript));
  }

  // Returns one class for all these values, or null. Sharing it keeps the name of a long list's class short.
  infer(values, isInScriptValue) {
    const present = values.filter((value) => value !== null && value !== undefined);
    const fitsAll = (type) => present.every((value) => this.#fits(value, type, isInScriptValue));
    const declared = present.map((value) => findJava(value)?.type).find((type) => type && type.name !== ANY.name);
    if (declared && fitsAll(declared)) return declared;
    if (new Set(present.map((value) => this.#nameKind(value))).size !== 1) return fitsAll(ANY) ? ANY : null;
    if (nameSingleClass(present[0])) return new JavaClass(nameSingleClass(present[0]));
    const plain = this.#findPlainClass(present[0]);
    if ((plain.isArray && plain.findItem(0).name !== ANY.name) || fitsAll(plain)) return plain;
    return this.#inferWithItems(present, plain);
  }

  #inferWithItems(collections, plain) {
    const isOfScript = plain.meansScriptValue(false);
    const keys = isList(collections[0]) ? [] : [new JavaClass(readKeyClass(collections[0]))];
    const parts = collections.flatMap((collection) => listParts(collection));
    const item = plain.isOfJavaUtil ? this.infer(parts.map(([, each]) => each), isOfScript) : null;
    if (item) return new JavaClass(plain.name, [...keys, item], plain.members);
    const members = new Map(plain.members);
    for (const [key, group] of Map.groupBy(parts, ([each]) => String(each))) {
      const items = group.map(([, each]) => each);
      if (!items.every((each) => this.#fits(each, ANY, isOfScript))) members.set(key, this.infer(items, isOfScript));
    }
    if ([...members.values()].includes(null)) return null;
    return new JavaClass(plain.name, plain.isOfJavaUtil ? [...keys, ANY] : [], members);
  }
}

// The value must be one that `writeJson` accepts.
export function inferClass(value) {
  let type;
  // Each of these gives a shorter name than the one before it.
  for (const inference of [new Inference(true, true), new Inference(false, true), new Inference(false, false)]) {
    type = inference.infer([value], false);
    if (String(type).length <= MAX_CLASS_LENGTH) break;
  }
  return type;
}
