import java.nio.file.Path;
import java.util.List;
import org.codelibs.opensearch.runner.node.OpenSearchRunnerNode;
import org.opensearch.common.settings.Settings;
import org.opensearch.env.Environment;
import org.opensearch.http.HttpServerTransport;

/** Runs one node on free ports of loopback, prints its HTTP port, and ends with its standard input. */
public class Server {
    public static void main(String[] arguments) throws Exception {
        var settings = Settings.builder()
            .put("path.home", arguments[0])
            .put("node.name", "test")
            .put("network.host", "127.0.0.1")
            .put("http.port", 0)
            .put("transport.port", 0)
            .put("discovery.type", "single-node")
            .put("cluster.routing.allocation.disk.threshold_enabled", false)
            .build();
        var node = new OpenSearchRunnerNode(new Environment(settings, Path.of(arguments[0])), List.of(
            org.opensearch.analysis.common.CommonAnalysisModulePlugin.class,
            org.opensearch.index.reindex.ReindexModulePlugin.class,
            org.opensearch.painless.PainlessModulePlugin.class,
            org.opensearch.transport.Netty4ModulePlugin.class));
        node.start();
        var address = node.injector().getInstance(HttpServerTransport.class).boundAddress().publishAddress();
        System.out.println("port " + address.getPort());
        System.in.read();
        Runtime.getRuntime().halt(0);
    }
}
