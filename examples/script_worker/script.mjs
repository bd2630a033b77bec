// Runs one script with the names that Camunda 7 gives it. Add here what else your scripts need.
import vm from "node:vm";
import { adaptBuiltins } from "./builtins.mjs";
import { COLLECTION_CLASSES } from "./constructors.mjs";
import { createDate } from "./dates.mjs";
import { BpmnError } from "./errors.mjs";
import { JavaObject, listNames } from "./objects.mjs";
import { operators } from "./operators.mjs";
import { enterRealm } from "./realm.mjs";
import { OPERATORS, rewrite } from "./rewriting.mjs";
import { makeNode } from "./spin.mjs";
import { runSupported, Unsupported } from "./unsupported.mjs";

export const LANGUAGES = ["javascript", "js", "ecmascript", "graal.js", "nashorn"];
export const CLASSES = { ...COLLECTION_CLASSES, "java.util.Date": createDate };
for (const product of ["camunda", "operaton", "cibseven"]) CLASSES[`org.${product}.bpm.engine.delegate.BpmnError`] = BpmnError;
// The names with which a class can begin in GraalJS.
const PACKAGES = ["com", "edu", "java", "javafx", "javax", "org", "Packages"];

// Nashorn, which Camunda 7 had before 7.16, gives these methods of Java to every string.
const STRING_METHODS = new vm.Script(`
  for (const [name, value] of Object.entries({
    equals(other) { return String(this) === other; },
    equalsIgnoreCase(other) { return typeof other === "string" && this.toLowerCase() === other.toLowerCase(); },
    contains(part) { return this.includes(part); },
    isEmpty() { return this.length === 0; },
  })) Object.defineProperty(String.prototype, name, { value, writable: true, configurable: true });
`);

function findClass(name) {
  if (!Object.hasOwn(CLASSES, name)) throw new Unsupported(`The script worker has no class ${name}.`);
  return CLASSES[name];
}

// Returns what a script gets for a name such as `java.util`.
function makePackage(path) {
  return new Proxy({}, {
    get(_, part) {
      const name = `${path}.${String(part)}`;
      return Object.keys(CLASSES).some((each) => each.startsWith(`${name}.`)) ? makePackage(name) : findClass(name);
    },
  });
}

export class Execution extends JavaObject {
  static methods = listNames(`
    hasVariable getVariable setVariable removeVariable
    getId getProcessInstanceId getProcessDefinitionId getBusinessKey getProcessBusinessKey getCurrentActivityId
  `);
  static noun = "the execution";

  #task;
  #variables;

  constructor(task, variables) {
    super();
    this.#task = task;
    this.#variables = variables;
  }

  hasVariable(name) { return this.#variables.has(name); }
  getVariable(name) { return this.#variables.get(name); }
  setVariable(name, value) { this.#variables.set(name, value); }
  removeVariable(name) { this.#variables.remove(name); }
  getId() { return this.#task.executionId; }
  getProcessInstanceId() { return this.#task.processInstanceId; }
  getProcessDefinitionId() { return this.#task.processDefinitionId; }
  getBusinessKey() { return this.#task.businessKey; }
  getProcessBusinessKey() { return this.#task.businessKey; }
  getCurrentActivityId() { return this.#task.activityId; }

  isLacking(name) {
    if (!super.isLacking(name)) return false;
    const getter = `get${name.charAt(0).toUpperCase()}${name.slice(1)}`;
    const advice = Execution.methods.includes(getter) ? ` With GraalJS, it is undefined. Write execution.${getter}().` : "";
    throw new Unsupported(`The script worker has no execution.${name}.${advice}`);
  }
}

export function runScript(task, variables, timeout) {
  const { script, resultVariable } = task.extensionProperties;
  if (!script) throw new Error("The task has no script.");
  // A contextified object would hide the error of a variable that cannot be read, as if the variable did not exist.
  const context = vm.createContext(vm.constants.DONT_CONTEXTIFY, { microtaskMode: "afterEvaluate" });
  enterRealm(script, context);
  STRING_METHODS.runInContext(context);
  adaptBuiltins(context);
  Object.defineProperty(context, OPERATORS, { value: operators });
  Object.assign(context, {
    execution: new Execution(task, variables).facade,
    S: makeNode,
    print: console.log,
    console,
    Java: { type: findClass },
  });
  for (const name of PACKAGES) context[name] = makePackage(name);
  // As in Camunda 7, an assignment changes only the script's own name, and not the process variable.
  // And that name keeps its value after `execution.setVariable`.
  const assigned = new Map();
  for (const name of variables.names.filter((each) => each !== "execution")) {
    // This leaves out a variable with a constant's name, such as NaN, where Object.defineProperty would throw.
    Reflect.defineProperty(context, name, {
      configurable: true,
      get: () => (assigned.has(name) ? assigned.get(name) : variables.getFetched(name)),
      set: (value) => assigned.set(name, value),
    });
  }
  const result = runSupported(() => vm.runInContext(rewrite(script), context, { filename: task.activityId, timeout }));
  // As in Camunda 7, a script without a result leaves its variable alone.
  if (resultVariable && result !== null && result !== undefined) variables.set(resultVariable, result);
}
