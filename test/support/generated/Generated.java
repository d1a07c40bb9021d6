// Uses the Java client of OpenAPI Generator. Arguments: the node's URL, and a new name.

import java.util.Map;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.CommitRequest;
import org.openapitools.client.model.CreateTopicRequest;
import org.openapitools.client.model.Error;

public class Generated {
  static long put(KeysApi keys, String name, int n, long cas) throws ApiException {
    return keys.putKey(name, "k", Map.of("n", n), cas, null, null, null, null, null, null, null, null).getCas();
  }

  public static void main(String[] words) throws Exception {
    var name = words[1];
    var client = new ApiClient().setBasePath(words[0]);
    client.setBearerToken("dev");
    var records = new RecordsApi(client);
    var keys = new KeysApi(client);

    new TopicsApi(client).createTopic(new CreateTopicRequest().name(name).partitions(1L), null, null, null, null, null);
    var stored = records.produce(name, Map.of("price", 5), null, null, "once", null, null, null, null, null, null,
        null, null, null, null, null, null, null, null, null, null, null, null, null, null, null);
    var page = records.consume(name, "g", 0L, null, null,
        null, null, null, null, null, null, null, null, null, null, null, null, null);
    var message = page.getMessages().get(0);
    var commit = new CommitRequest().topic(name).group("g").partition(0L).offset(stored.getOffset());
    new GroupsApi(client).commit(commit, null);
    var cas = put(keys, name, 1, 0);
    put(keys, name, 2, cas);
    try {
      put(keys, name, 3, cas);
    } catch (ApiException refused) {
      var code = Error.fromJson(refused.getResponseBody()).getError();
      var key = keys.getKey(name, "k", null, null, null);
      System.out.println(message.getTimestampMs() + " " + key.getCas() + " " + code + " " + message.getValue());
    }
    System.exit(0);
  }
}
