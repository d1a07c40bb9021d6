// Copies the topic `in` to `out` exactly once, with the Java client alone. It handles no error, so any error ends it.

import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

public class Copier {
  public static void main(String[] args) {
    var consumer = new KafkaConsumer<>(
        Map.of("bootstrap.servers", args[0], "group.id", "copier", "enable.auto.commit", "false",
            "auto.offset.reset", "earliest", "isolation.level", "read_committed"),
        new StringDeserializer(), new StringDeserializer());
    var producer = new KafkaProducer<>(
        Map.of("bootstrap.servers", args[0], "transactional.id", "copier"),
        new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    consumer.subscribe(List.of("in"));
    for (int round = 0; ; round++) {
      var records = consumer.poll(Duration.ofMillis(200));
      if (records.isEmpty()) continue;
      if (round % 3 == 0) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>("out", "aborted"));
        producer.flush();
        producer.abortTransaction();
      }
      producer.beginTransaction();
      for (var record : records) producer.send(new ProducerRecord<>("out", record.value()));
      producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
      producer.commitTransaction();
    }
  }
}
