import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.time.Instant;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;

/** The windowed sums of job.go in Flink's DataStream API. Arguments are as for StreamsOrders; shuffles must be 0. */
public class FlinkOrders {
  /** The JSON form of an order. */
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Json(String at, String shop, long cents) {}

  /** A POJO, which Flink serializes without Kryo. */
  public static class Order {
    public long millis, cents;
    public String shop;
  }

  static final ObjectMapper JSON = new ObjectMapper();

  static class Decoder extends AbstractDeserializationSchema<Order> {
    @Override public Order deserialize(byte[] b) throws IOException {
      Json json = JSON.readValue(b, Json.class);
      Order o = new Order();
      o.millis = Instant.parse(json.at).toEpochMilli();
      o.shop = json.shop;
      o.cents = json.cents;
      return o;
    }
  }

  static class Encoder implements SerializationSchema<Order> {
    @Override public byte[] serialize(Order o) {
      try {
        return JSON.writeValueAsBytes(new Json(Instant.ofEpochMilli(o.millis / 60_000 * 60_000).toString(), o.shop, o.cents));
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }

  public static void main(String[] args) throws Exception {
    if (!args[3].equals("0")) throw new IllegalArgumentException("only the sums are implemented");
    Configuration c = new Configuration();
    c.setString("state.backend.type", "hashmap"); // the fastest one
    c.setString("execution.checkpointing.storage", "filesystem");
    c.setString("execution.checkpointing.dir", "file://" + args[5]);
    c.setString("pipeline.object-reuse", "true");
    c.setString("restart-strategy.type", "none");
    c.setString("rest.port", "0");
    c.setString("rest.bind-address", "127.0.0.1");
    StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(2, c);
    env.enableCheckpointing(Long.parseLong(args[4]));
    KafkaSource<Order> source = KafkaSource.<Order>builder()
        .setBootstrapServers(args[0])
        .setTopics(args[1])
        .setStartingOffsets(OffsetsInitializer.earliest())
        .setProperty("isolation.level", "read_committed")
        .setProperty("max.poll.records", "5000")
        .setValueOnlyDeserializer(new Decoder())
        .build();
    KafkaSink<Order> sink = KafkaSink.<Order>builder()
        .setBootstrapServers(args[0])
        .setRecordSerializer(KafkaRecordSerializationSchema.builder().setTopic(args[2]).setValueSerializationSchema(new Encoder()).build())
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix(args[2])
        .setProperty("transaction.timeout.ms", "120000")
        .build();
    env.fromSource(source, WatermarkStrategy.<Order>forBoundedOutOfOrderness(Duration.ofSeconds(10)).withTimestampAssigner((o, t) -> o.millis), "orders")
        .keyBy(o -> o.shop)
        .window(TumblingEventTimeWindows.of(Duration.ofMinutes(1)))
        .sum("cents")
        .sinkTo(sink);
    env.execute();
  }
}
