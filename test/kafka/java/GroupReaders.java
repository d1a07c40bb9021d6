// Consumers of the topic `in` in one group, each in a thread. A line that is appended to a file starts one
// (`start NAME SETTING=VALUE ...`) or closes it (`stop NAME`). They print what they get, give up and read, and their errors.

import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

public class GroupReaders {
  static final Set<String> running = ConcurrentHashMap.newKeySet();

  public static void main(String[] args) throws Exception {
    for (var input = new BufferedReader(new FileReader(args[1])); ; ) {
      var line = input.readLine();
      if (line == null) {
        Thread.sleep(50);
        continue;
      }
      var words = line.split(" ");
      if (words[0].equals("stop")) running.remove(words[1]);
      else if (running.add(words[1])) new Thread(() -> read(args[0], words)).start();
    }
  }

  static void say(String event, String name, Collection<TopicPartition> partitions) {
    for (var one : partitions) System.out.println("> " + event + " " + name + " " + one.partition());
  }

  static void read(String address, String[] words) {
    var name = words[1];
    var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", address, "group.id", "g",
        "client.id", name, "group.protocol", "consumer", "auto.offset.reset", "earliest",
        "auto.commit.interval.ms", "200"));
    for (int i = 2; i < words.length; i++) settings.put(words[i].split("=")[0], words[i].split("=")[1]);
    var pattern = (String) settings.remove("pattern");
    var listener = new ConsumerRebalanceListener() {
      public void onPartitionsAssigned(Collection<TopicPartition> all) { say("got", name, all); }
      public void onPartitionsRevoked(Collection<TopicPartition> all) { say("gave", name, all); }
      public void onPartitionsLost(Collection<TopicPartition> all) { say("lost", name, all); }
    };
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      if (pattern == null) consumer.subscribe(List.of("in"), listener);
      else consumer.subscribe(new SubscriptionPattern(pattern), listener);
      while (running.contains(name))
        for (var record : consumer.poll(Duration.ofMillis(100)))
          System.out.println("> read " + name + " " + record.partition() + " " + record.value());
    } catch (RuntimeException error) {
      System.out.println("> failed " + name + " " + error);
    }
    System.out.println("closed " + name);
  }
}
