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
      .build();

  var result = new CompletableFuture<String>();
  client.subscribe("greet7").handler((task, service) -> {
    String greeting = "Hello, " + task.getVariable("name") + "!";
    service.complete(task, Map.of("greeting", greeting));
    result.complete(greeting);
  }).open();

  IO.println(result.join());
  client.stop();
}
