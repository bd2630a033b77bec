// Uses the generated client, and prints what it has read.
import { BillingApi, ClustersApi, Configuration, StageEnum, ViewApi } from "./index";

declare const process: { env: Record<string, string> };

async function main(): Promise<void> {
  const headers = { Authorization: `Bearer ${process.env.TOKEN}` };
  const configuration = new Configuration({ basePath: process.env.API_URL, headers });

  const clusters = new ClustersApi(configuration);
  const tags = { team: "payments" };
  const clusterCreation = { name: "new", stage: StageEnum.STAGE_DEV, planType: "micro", channel: "stable", tags };
  const preview = await clusters.createCluster({ clusterCreation, dryRun: true });
  console.log("previewed", "steps" in preview && preview.steps.length > 0);
  const created = await clusters.createCluster({ clusterCreation });
  if (!("cluster" in created)) throw new Error("The response has no cluster.");
  console.log("created", created.cluster.id);
  await clusters.updateCluster({ clusterId: created.cluster.id, patchedClusterChange: { name: "renamed" } });

  let cursor: string | undefined;
  do {
    const page = await new ViewApi(configuration).listInstances({ clusterId: process.env.CLUSTER, limit: 2, cursor });
    console.log("page", page.items.map((instance) => instance.key).join(","));
    cursor = page.nextCursor ?? undefined;
  } while (cursor);

  const billing = new BillingApi(configuration);
  console.log("quantity", (await billing.getUsage({ month: "2024-11" })).lines[0].quantity);
  console.log("tax", (await billing.getBillingAccount()).taxPercent);
}

main();
