import com.fasterxml.jackson.databind.*;
import java.net.URI;
import java.net.http.*;
import java.util.*;

public class Worker {
  static final HttpClient http = HttpClient.newHttpClient();
  static final ObjectMapper json = new ObjectMapper();
  static String leader = "http://localhost:1109";

  static JsonNode post(String path, String field, Object value) throws Exception {
    var body = json.writeValueAsString(Map.of("topic", "jobs", "group", "mailer", field, value));
    var request = HttpRequest.newBuilder(URI.create(leader + "/broker/" + path))
        .header("Authorization", "Bearer dev").timeout(java.time.Duration.ofSeconds(70))
        .POST(HttpRequest.BodyPublishers.ofString(body)).build();
    var response = http.send(request, HttpResponse.BodyHandlers.ofString());
    var reply = json.readTree(response.body());
    if (response.statusCode() == 200) return reply;
    if (!reply.hasNonNull("leader_url")) throw new Exception(reply.get("message").asText());
    leader = reply.get("leader_url").asText();
    return post(path, field, value);
  }

  public static void main(String[] args) throws Exception {
    while (true) {
      for (var job : post("lease", "wait_ms", 20000).get("messages")) {
        var lease = job.get("lease").asText();
        try {
          work(job.get("value").asText());
        } catch (Exception error) {
          post("settle", "retry", List.of(Map.of("lease", lease, "reason", error.toString())));
          continue;
        }
        post("settle", "ack", List.of(lease));
      }
    }
  }
}
