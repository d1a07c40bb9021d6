// A source connector that reads the lines of a growing file. Its offset is the number of lines, so it can be exactly-once.

import java.nio.file.*;
import java.util.*;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.*;

public class LineSource extends SourceConnector {
  private Map<String, String> settings;

  public String version() { return "1"; }
  public ConfigDef config() { return new ConfigDef(); }
  public void start(Map<String, String> given) { settings = given; }
  public void stop() {}
  public Class<? extends Task> taskClass() { return Reader.class; }
  public List<Map<String, String>> taskConfigs(int max) { return List.of(settings); }

  public static class Reader extends SourceTask {
    private Map<String, String> file;
    private int passed;

    public String version() { return "1"; }
    public void stop() {}

    public void start(Map<String, String> settings) {
      file = Map.of("file", settings.get("file"));
      var offset = context.offsetStorageReader().offset(file);
      passed = offset == null ? 0 : ((Number) offset.get("lines")).intValue();
    }

    public List<SourceRecord> poll() throws InterruptedException {
      Thread.sleep(100);
      var records = new ArrayList<SourceRecord>();
      try {
        var lines = Files.readString(Path.of(file.get("file"))).split("\n", -1);
        for (; passed < lines.length - 1; passed++)
          records.add(new SourceRecord(file, Map.of("lines", passed + 1), "out", Schema.STRING_SCHEMA, lines[passed]));
      } catch (java.io.IOException notThereYet) {}
      return records;
    }
  }
}
