import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.callback.UnsupportedCallbackException;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallback;

/** Lets a broker accept the tokens of Amazon MSK that aws_roles.py, at the JAAS option `url`, confirms. */
public class MskValidator implements AuthenticateCallbackHandler {
  private String url;

  record Token(String value, Set<String> scope, long lifetimeMs, String principalName, Long startTimeMs) implements OAuthBearerToken {}

  public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> entries) {
    url = (String) entries.get(0).getOptions().get("url");
  }

  public void handle(Callback[] callbacks) throws IOException, UnsupportedCallbackException {
    if (!(callbacks[0] instanceof OAuthBearerValidatorCallback callback)) throw new UnsupportedCallbackException(callbacks[0]);
    var request = (HttpURLConnection) URI.create(url).toURL().openConnection();
    request.setDoOutput(true);
    request.getOutputStream().write(callback.tokenValue().getBytes());
    if (request.getResponseCode() == 200) {
      long expiry = Long.parseLong(new String(request.getInputStream().readAllBytes()));
      callback.token(new Token(callback.tokenValue(), Set.of(), expiry, "role", null));
    } else {
      callback.error("invalid_token", null, null);
    }
  }

  public void close() {}
}
