// A worker with Camunda 7's JavaScript client. Arguments: URL, user, password and topic.
import { BasicAuthInterceptor, Client, Variables, logger } from "camunda-external-task-client-js";

const [baseUrl, username, password, topic] = process.argv.slice(2);
const interceptors = username ? new BasicAuthInterceptor({ username, password }) : undefined;
const client = new Client({ baseUrl, interceptors, use: logger });

client.subscribe("idle", () => {});
client.subscribe(topic, async ({ task, taskService }) => {
  if (task.businessKey === "fail") {
    const retries = (task.retries ?? 2) - 1;
    await taskService.handleFailure(task, { errorMessage: "No stock", errorDetails: "line 1", retries });
  } else if (task.businessKey === "throw") {
    await taskService.handleBpmnError(task, "NO", "Too late", new Variables().set("why", "late"));
  } else if (task.businessKey === "file") {
    await taskService.complete(task, new Variables().set("copy", await task.variables.get("scan").load()));
  } else {
    await taskService.lock(task, 600000);
    await taskService.extendLock(task, 600000);
    const copies = new Variables();
    for (const [name, value] of Object.entries(task.variables.getAllTyped())) {
      copies.setTyped(`${name}2`, value);
    }
    // The client chooses these types itself.
    copies.set("day2", task.variables.get("day")).set("tree2", task.variables.get("tree"));
    await taskService.complete(task, copies);
  }
});
