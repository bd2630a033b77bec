// The names of Java's classes, as in `java.util.ArrayList<java.lang.Long>`. Items of several classes follow in braces,
// by their keys or positions: `java.util.HashMap<java.lang.String,java.lang.Object>{"id":java.lang.Long}`.
const PRIMITIVES = { Z: "Boolean", S: "Short", I: "Integer", J: "Long", F: "Float", D: "Double" };
const TOKEN = /"(?:[^"\\]|\\.)*"|\[*[\w.$]+;?|\S/g;

export class JavaClass {
  constructor(name, parameters = [], members = new Map()) {
    this.name = name;
    this.parameters = parameters;
    this.members = members;
  }

  get isArray() { return this.name.startsWith("["); }
  get isSet() { return /^java\.util\.[\w.$]*Set$/.test(this.name); }
  get isOfJavaUtil() { return this.name.startsWith("java.util."); }

  // The class of a map's keys. JSON has each as a text.
  get keyName() {
    const name = this.isOfJavaUtil && this.parameters.length === 2 ? this.parameters[0].name : "";
    return /^java\.lang\.(Short|Integer|Long)$/.test(name) ? name : STRING;
  }

  // The key of a list's item is a number, and that of a map's is a text.
  findItem(key) {
    if (this.members.has(String(key))) return this.members.get(String(key));
    if (this.isArray) {
      const item = this.name.slice(1);
      return new JavaClass(Object.hasOwn(PRIMITIVES, item) ? `java.lang.${PRIMITIVES[item]}` : item.replace(/^L(.*);$/, "$1"));
    }
    // The parameters of an application's generic class say nothing about its properties.
    const isCollection = this.isOfJavaUtil || (this.parameters.length === 1 && typeof key === "number");
    return (isCollection && this.parameters.at(-1)) || ANY;
  }

  toString() {
    const members = [...this.members].map(([key, type]) => `${JSON.stringify(key)}:${type}`);
    return this.name + (this.parameters.length ? `<${this.parameters}>` : "") + (members.length ? `{${members}}` : "");
  }
}

export const STRING = "java.lang.String";
export const DATE = "java.util.Date";
export const ANY = new JavaClass("java.lang.Object");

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
