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
  use: logger,
});

client.subscribe("greet7", async ({ task, taskService }) => {
  const greeting = `Hello, ${task.variables.get("name")}!`;
  await taskService.complete(task, new Variables().set("greeting", greeting));
  console.log(greeting);
  client.stop();
});
