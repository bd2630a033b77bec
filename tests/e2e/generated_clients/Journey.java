import java.util.Arrays;
import java.util.Map;
import java.util.UUID;
import org.openapitools.client.ApiClient;
import org.openapitools.client.api.BillingApi;
import org.openapitools.client.api.ClustersApi;
import org.openapitools.client.api.ViewApi;
import org.openapitools.client.model.ClusterCreation;
import org.openapitools.client.model.PatchedClusterChange;
import org.openapitools.client.model.StageEnum;
import org.openapitools.client.model.ViewInstancePageAnswer;

/** Uses the generated client, and prints what it has read. */
public class Journey {
  public static void main(String[] arguments) throws Exception {
    var client = new ApiClient().setBasePath(System.getenv("API_URL")).setReadTimeout(60_000);
    client.setBearerToken(System.getenv("TOKEN"));

    var clusters = new ClustersApi(client);
    var body = new ClusterCreation().name("new").stage(StageEnum.STAGE_DEV).planType("micro").channel("stable");
    body.tags(Map.of("team", "payments"));
    var preview = clusters.createCluster(body, true, null, null).getPreviewSchema();
    System.out.println("previewed " + !preview.getSteps().isEmpty());
    var id = clusters.createCluster(body, null, null, null).getCreatedClusterSchema().getCluster().getId();
    System.out.println("created " + id);
    clusters.updateCluster(id, null, null, null, null, new PatchedClusterChange().name("renamed"));

    String cursor = null;
    do {
      var page = listInstances(new ViewApi(client), cursor);
      System.out.println("page " + String.join(",", page.getItems().stream().map(it -> it.getKey()).toList()));
      cursor = page.getNextCursor();
    } while (cursor != null);

    var billing = new BillingApi(client);
    System.out.println("quantity " + billing.getUsage("2024-11", null, null).getLines().get(0).getQuantity());
    System.out.println("tax " + billing.getBillingAccount(null, null).getTaxPercent());
  }

  /** Passes the arguments by name, because each new filter of the route moves their positions. */
  private static ViewInstancePageAnswer listInstances(ViewApi view, String cursor) throws Exception {
    var methods = Arrays.stream(ViewApi.class.getMethods());
    var method = methods.filter(it -> it.getName().equals("listInstances")).findAny().orElseThrow();
    var values = Arrays.stream(method.getParameters()).<Object>map(it -> switch (it.getName()) {
      case "clusterId" -> UUID.fromString(System.getenv("CLUSTER"));
      case "cursor" -> cursor;
      case "limit" -> 2L;
      default -> null;
    });
    return (ViewInstancePageAnswer) method.invoke(view, values.toArray());
  }
}
