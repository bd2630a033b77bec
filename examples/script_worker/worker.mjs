// Runs the JavaScript tasks of Camunda 7 models. Scripts have all the rights of this process: see README.md.
import { BasicAuthInterceptor, Client, logger } from "camunda-external-task-client-js";
import { BpmnError } from "./errors.mjs";
import { LANGUAGES, runScript } from "./script.mjs";
import { TaskVariables } from "./variables.mjs";

const { ZEEBE_REST_ADDRESS: address, ZEEBE_CLIENT_ID: username, ZEEBE_CLIENT_SECRET: password } = process.env;
const timeout = Number(process.env.SCRIPT_TIMEOUT_MS ?? 5000);

if (!address || !Number.isInteger(timeout) || timeout < 1) {
  console.error("Load a cluster's env file first. If you set SCRIPT_TIMEOUT_MS, make it a whole number above 0.");
  process.exit(2);
}

// Returns the request that reports the script's outcome.
function execute(task, service) {
  const variables = new TaskVariables(task.rawVariables, task.javaClasses);
  try {
    runScript(task, variables, timeout);
  } catch (error) {
    if (!(error instanceof BpmnError)) throw error;
    return service.handleBpmnError.bind(service, task, error.getErrorCode(), error.message, variables.listChanges());
  }
  return service.complete.bind(service, task, variables.listChanges());
}

async function handle({ task, taskService }) {
  // The same script would fail again, so it gets an incident at once.
  const fail = (error) => taskService.handleFailure(task, { errorMessage: String(error), errorDetails: error?.stack, retries: 0 });
  let report;
  try {
    report = execute(task, taskService);
  } catch (error) {
    await fail(error);
    return;
  }
  try {
    await report();
  } catch (error) {
    // After an outage, the task returns when its lock expires. Variables that were refused would be refused again.
    if ([400, 413].includes(error.httpStatusCode)) await fail(error);
  }
}

const client = new Client({
  baseUrl: `${address}/engine-rest`,
  workerId: `script-worker-${process.pid}`,
  interceptors: username ? new BasicAuthInterceptor({ username, password }) : undefined,
  asyncResponseTimeout: 20000,
  // The scripts of one fetch run one after the other.
  maxTasks: 10,
  lockDuration: 10 * timeout + 30000,
  autoPoll: false,
  use: logger,
});
// The client's own conversion would turn a Date that is null into the year 1970.
client.on("poll:success", (tasks) => {
  for (const task of tasks) task.rawVariables = task.variables;
});
for (const language of LANGUAGES) client.subscribe(`script:${language}`, { includeExtensionProperties: true }, handle);
client.start();
