import org.camunda.bpm.client.ExternalTaskClient;
import org.camunda.bpm.client.interceptor.auth.BasicAuthProvider;

void main() {
  if (System.getenv("ZEEBE_REST_ADDRESS") == null) {
    System.err.println("Load the cluster's settings into this shell first: . ./cluster.env");
    System.exit(1);
  }
  var login = new BasicAuthProvider(System.getenv("ZEEBE_CLIENT_ID"), System.getenv("ZEEBE_CLIENT_SECRET"));
  var client = ExternalTaskClient.create()
      .baseUrl(System.getenv("ZEEBE_REST_ADDRESS") + "/engine-rest")
      .addInterceptor(login)
      .asyncResponseTimeout(20_000)
      .build();

  client.subscribe("JOB_TYPE").handler((task, service) -> {
    // Do the work here, and pass the variables to set. To fail the task, call service.handleFailure.
    IO.println(task.getId() + " " + task.getBusinessKey());
    service.complete(task, Map.of());
  }).open();
}
