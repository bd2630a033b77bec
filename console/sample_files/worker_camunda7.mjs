import { BasicAuthInterceptor, Client, Variables, logger } from "camunda-external-task-client-js";

if (!process.env.ZEEBE_REST_ADDRESS) {
  console.error("Load the cluster's settings into this shell first: . ./cluster.env");
  process.exit(1);
}
const client = new Client({
  baseUrl: `${process.env.ZEEBE_REST_ADDRESS}/engine-rest`,
  interceptors: new BasicAuthInterceptor({
    username: process.env.ZEEBE_CLIENT_ID,
    password: process.env.ZEEBE_CLIENT_SECRET,
  }),
  asyncResponseTimeout: 20000,
  use: logger,
});

client.subscribe("JOB_TYPE", async ({ task, taskService }) => {
  // Do the work here, and pass the variables to set. To fail the task, call taskService.handleFailure.
  console.log(task.id, task.variables.getAll());
  await taskService.complete(task, new Variables());
});
