// Writes 1, 2, 3… to the topic `java` until the file args[1] exists, and reads `feed` in a group. Both have the default timeouts.

import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

public class Numbers {
  public static void main(String[] args) throws Exception {
    var consumer = new KafkaConsumer<>(
        Map.of("bootstrap.servers", args[0], "group.id", "java", "auto.offset.reset", "earliest"),
        new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of("feed"));
    new Thread(() -> {
      while (true)
        for (var record : consumer.poll(Duration.ofMillis(200))) System.out.println("read " + record.value());
    }).start();
    var producer = new KafkaProducer<>(
        Map.of("bootstrap.servers", args[0]), new StringSerializer(), new StringSerializer());
    for (int number = 1; !Files.exists(Path.of(args[1])); number++) {
      producer.send(new ProducerRecord<>("java", "" + number)).get();
      System.out.println("wrote " + number);
      Thread.sleep(200);
    }
    System.out.println("done");
  }
}
