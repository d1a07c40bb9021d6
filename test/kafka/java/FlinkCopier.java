// Copies the topic `in` to `out` with Flink's exactly-once sink, which commits a transaction after each checkpoint.

import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.*;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

public class FlinkCopier {
  public static void main(String[] args) throws Exception {
    var settings = new Properties();
    settings.load(new java.io.FileReader(args[1]));
    var source = KafkaSource.<String>builder()
        .setBootstrapServers(args[0])
        .setTopics("in")
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    var sink = KafkaSink.<String>builder()
        .setBootstrapServers(args[0])
        .setKafkaProducerConfig(settings)
        .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
            .setTopic("out").setValueSerializationSchema(new SimpleStringSchema()).build())
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix("flink")
        .build();
    var environment = StreamExecutionEnvironment.createLocalEnvironment(2).enableCheckpointing(1000);
    environment.fromSource(source, WatermarkStrategy.noWatermarks(), "in").sinkTo(sink);
    environment.execute();
  }
}
