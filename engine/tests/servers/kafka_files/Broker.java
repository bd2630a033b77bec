import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

/** Formats a folder and serves it in one JVM. Takes the file of properties, and then the arguments for formatting. */
public class Broker {
    public static void main(String[] arguments) {
        try {
            StorageTool.execute(java.util.Arrays.copyOfRange(arguments, 1, arguments.length), System.out);
            new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(arguments[0])), Time.SYSTEM).startup();
            System.out.println("ready");
            // The input ends with the process that started this one, even if that is killed.
            System.in.read();
        } catch (Throwable error) {
            error.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }
}
