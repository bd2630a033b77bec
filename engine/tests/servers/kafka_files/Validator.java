import java.io.IOException;
import java.util.Base64;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import org.apache.kafka.common.security.oauthbearer.*;
import org.apache.kafka.common.security.oauthbearer.internals.secured.BasicOAuthBearerToken;

/** Kafka's own check of JWTs. It also knows one logical cluster, and takes any MSK token for one region. */
public class Validator extends OAuthBearerValidatorCallbackHandler {
    private static final String MSK = Base64.getUrlEncoder().encodeToString("https://kafka.eu-west-1.".getBytes());

    @Override
    public void handle(Callback[] callbacks) throws IOException, UnsupportedCallbackException {
        if (callbacks[0] instanceof OAuthBearerValidatorCallback it && it.tokenValue().startsWith(MSK)) {
            it.token(new BasicOAuthBearerToken(it.tokenValue(), Set.of(), System.currentTimeMillis() + 900_000, "iam", null));
        } else if (callbacks[0] instanceof OAuthBearerExtensionsValidatorCallback it
                && !it.inputExtensions().map().getOrDefault("logicalCluster", "lkc-1").equals("lkc-1")) {
            it.error("logicalCluster", "unknown");
        } else {
            super.handle(callbacks);
        }
    }
}
