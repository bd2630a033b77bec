// The names of Java's classes, as in `java.util.ArrayList<java.lang.Long>`. Items of several classes follow in braces,
// by their keys or positions: `java.util.HashMap<java.lang.String,java.lang.Object>{"id":java.lang.Long}`.
// The member "$longs" makes a Long of each whole number in the other items, at any depth. The member "$copyOf" names the
// application's classes from whose objects a decision has made a map.
const PRIMITIVES = { Z: "Boolean", S: "Short", I: "Integer", J: "Long", F: "Float", D: "Double" };
const BOXES = new Map(Object.values(PRIMITIVES).map((name) => [name === "Integer" ? "int" : name.toLowerCase(), name]));
const TOKEN = /"(?:[^"\\]|\\.)*"|\[*[\w.$]+;?|\S/g;
// The classes that Jackson reads as an ArrayList or a LinkedHashMap.
const USUAL = /^java\.(lang\.Object|util\.(Collection|List|ArrayList|Map|LinkedHashMap))$/;

// The fields of the application's classes, as the running task has them from the cluster variable JAVA_CLASSES.
const declared = { classes: Object.create(null), given: {}, isSet: false };
const NO_FIELDS = new Map();
const LONGS_KEY = "$longs";
const ORIGINS_KEY = "$copyOf";

export function declareClasses(classes) {
  declared.isSet = classes !== undefined;
  declared.given = classes ?? {};
  declared.classes = Object.create(null);
  for (const [className, fields] of Object.entries(classes ?? {})) {
    const typed = Object.entries(fields).filter(([, text]) => text !== null);
    declared.classes[className] = new Map(typed.map(([name, text]) => [name, readDeclaration(text)]));
  }
}

export function hasDeclarations() {
  return declared.isSet;
}

// The JSON of an initial value may follow the type, as in `int = 0`.
function readDeclaration(text) {
  const [, type, initial] = /^(.*?)(?: = (.*))?$/s.exec(text);
  if (!BOXES.has(type)) return { type, initial };
  // Jackson reads null as this, because a primitive field cannot hold it.
  return { type: `java.lang.${BOXES.get(type)}`, initial, zero: type === "boolean" ? "false" : "0" };
}

export class JavaClass {
  constructor(name, parameters = [], members = new Map()) {
    this.name = name;
    this.parameters = parameters;
    this.members = members;
  }

  get isArray() { return this.name.startsWith("["); }
  get isSet() { return /^java\.util\.[\w.$]*Set$/.test(this.name); }
  get isOfJavaUtil() { return this.name.startsWith("java.util."); }

  get isUsual() { return USUAL.test(this.name); }
  // An application's own map, such as Camunda's VariableMapImpl, says so in its name.
  get isOfApplication() { return this.isDeclared || !/^(java\.|\[|$)|Map(Impl)?$/.test(this.name); }

  // Whether a declaration leaves nothing to a guess. `Object` stands for any class that is unknown.
  get isExact() {
    const hasOtherKeys = this.name.endsWith("Map") && !this.hasKeysOfJava;
    return this.name !== ANY.name && !hasOtherKeys && this.parameters.every((type) => type.isExact);
  }

  // Returns the class that the cluster has for a field, or undefined.
  findField(name) {
    const field = this.fields.get(name);
    return this.members.get(name) ?? (field && readClass(field.type));
  }

  get isDeclared() { return this.name in declared.classes; }
  get fields() { return declared.classes[this.name] ?? NO_FIELDS; }

  get hasLongs() { return this.members.has(LONGS_KEY); }
  get origins() { return this.members.get(ORIGINS_KEY)?.parameters.map(({ name }) => name) ?? []; }
  get originMembers() { return new Map([...this.members].filter(([key]) => key === ORIGINS_KEY)); }

  // Returns one of the origins that may have a field of this name. The declaration null says that it has none.
  findOriginWith(name) {
    return declared.isSet ? this.origins.find((origin) => declared.given[origin]?.[name] !== null) : undefined;
  }

  withoutOrigins() {
    return new JavaClass(this.name, this.parameters, new Map([...this.members].filter(([key]) => key !== ORIGINS_KEY)));
  }

  // How a set or a map of this class lists its entries.
  get order() {
    if (/^java\.util\.(HashMap|HashSet|Set)$/.test(this.name)) return "hash";
    if (/^java\.util\.(Tree|Sorted|Navigable)(Map|Set)$/.test(this.name)) return "natural";
    return this.isUsual || /^(java\.util\.LinkedHashSet)?$/.test(this.name) ? "insertion" : "other";
  }

  // Whether the keys of a map, or the items of a set, are in Java what they are in a script.
  get hasKeysOfJava() {
    const name = this.parameters[0]?.name ?? ANY.name;
    return this.isSet ? name.startsWith("java.") : [ANY.name, this.keyName].includes(name);
  }

  // In Camunda 7, a script's own object or array is one again in the next script, and so is what it holds.
  meansScriptValue(isInScriptValue) {
    if (this.name === ANY.name) return isInScriptValue;
    return this.members.get(SCRIPT_MARK[0])?.name === SCRIPT_MARK[1].name || this.name.startsWith("com.oracle.truffle.polyglot.");
  }

  // The class of a map's keys. JSON has each as a text.
  get keyName() {
    const name = this.isOfJavaUtil && this.parameters.length === 2 ? this.parameters[0].name : "";
    return /^java\.lang\.(Short|Integer|Long)$/.test(name) ? name : STRING;
  }

  // The key of a list's item is a number, and that of a map's is a text.
  findItem(key) {
    const field = this.findField(String(key));
    if (field) return field;
    if (this.hasLongs) return LONGS;
    if (this.isArray) {
      const item = this.name.slice(1);
      return new JavaClass(Object.hasOwn(PRIMITIVES, item) ? `java.lang.${PRIMITIVES[item]}` : item.replace(/^L(.*);$/, "$1"));
    }
    // The parameters of an application's generic class say nothing about its properties.
    const isCollection = this.isOfJavaUtil || (this.parameters.length === 1 && typeof key === "number");
    return (isCollection && this.parameters.at(-1)) || ANY;
  }

  // Java's readers understand only the name without the members.
  write(hasMembers) {
    const parameters = this.parameters.map((type) => type.write(hasMembers));
    const members = hasMembers ? [...this.members].map(([key, type]) => `${JSON.stringify(key)}:${type}`) : [];
    return this.name + (parameters.length ? `<${parameters}>` : "") + (members.length ? `{${members}}` : "");
  }

  toString() { return this.write(true); }
}

export const STRING = "java.lang.String";
export const DATE = "java.util.Date";
export const ANY = new JavaClass("java.lang.Object");
const LONGS = new JavaClass(ANY.name, [], new Map([[LONGS_KEY, new JavaClass("java.lang.Long")]]));
// The member that tells a script's own object or array from a map or a list of Java. Expressions ignore it.
export const SCRIPT_MARK = ["$origin", new JavaClass("javascript")];

// A client may have sent any name. As for an expression, one that cannot be read says nothing about the items.
export function readClass(text) {
  const tokens = text.match(TOKEN) ?? [];
  function readList(start, end, readPart) {
    const parts = [];
    while (tokens[0] === (parts.length ? "," : start)) {
      tokens.shift();
      parts.push(readPart());
    }
    if (parts.length && tokens.shift() !== end) throw new SyntaxError(`The name lacks ${end}.`);
    return parts;
  }
  function readMember() {
    const [key] = tokens.splice(0, 2);
    return [JSON.parse(key), readOne()];
  }
  function readOne() {
    return new JavaClass(tokens.shift() ?? "", readList("<", ">", readOne), new Map(readList("{", "}", readMember)));
  }
  try {
    const found = readOne();
    return tokens.length ? new JavaClass(text) : found;
  } catch {
    return new JavaClass(text);
  }
}
