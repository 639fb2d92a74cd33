import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.time.Instant;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.api.FixedKeyProcessor;
import org.apache.kafka.streams.processor.api.FixedKeyProcessorContext;
import org.apache.kafka.streams.processor.api.FixedKeyRecord;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/** The jobs of job.go in Kafka Streams. Arguments: brokers, input, output, shuffles, commit interval in ms, directory. */
public class StreamsOrders {
  @JsonIgnoreProperties(ignoreUnknown = true)
  public record Order(String at, String shop, long cents) {}

  static final ObjectMapper JSON = new ObjectMapper();
  static final Serde<Order> ORDERS = Serdes.serdeFrom(
      (topic, o) -> { try { return JSON.writeValueAsBytes(o); } catch (IOException e) { throw new UncheckedIOException(e); } },
      (topic, b) -> { try { return JSON.readValue(b, Order.class); } catch (IOException e) { throw new UncheckedIOException(e); } });

  public static void main(String[] args) {
    int shuffles = Integer.parseInt(args[3]);
    StreamsBuilder builder = new StreamsBuilder();
    KStream<String, Order> orders = builder.stream(args[1], Consumed.with(Serdes.String(), ORDERS)
        .withTimestampExtractor((r, previous) -> Instant.parse(((Order) r.value()).at).toEpochMilli()));
    Properties p = new Properties();
    if (shuffles == 0) {
      orders = sumByMinute(orders);
      p.put("statestore.cache.max.bytes", "67108864"); // larger caches and batches save CPU
      p.put("producer.batch.size", "262144");
      p.put("max.poll.records", "5000");
      p.put("max.partition.fetch.bytes", "8388608");
    } else {
      p.put("producer.linger.ms", "0");
    }
    for (int step = 0; step < shuffles; step++) {
      orders = countByKey(builder, orders, "step" + step);
    }
    orders.to(args[2], Produced.with(Serdes.String(), ORDERS));
    p.put("application.id", args[2] + "-app");
    p.put("bootstrap.servers", args[0]);
    p.put("state.dir", args[5]);
    p.put("num.stream.threads", "2");
    p.put("processing.guarantee", "exactly_once_v2");
    p.put("commit.interval.ms", args[4]);
    p.put("producer.transaction.timeout.ms", "120000");
    new KafkaStreams(builder.build(), p).start();
  }

  /**
   * Watermarks do not propagate through the repartition topic, so closing a window would drop the records of a slower
   * input partition. This emits updated sums instead, whenever the record cache flushes them.
   */
  static KStream<String, Order> sumByMinute(KStream<String, Order> orders) {
    return orders.map((k, o) -> KeyValue.pair(o.shop, o.cents))
        .groupByKey(Grouped.with(Serdes.String(), Serdes.Long()))
        .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(1), Duration.ofDays(60)))
        .reduce(Long::sum)
        .toStream()
        .map((w, cents) -> KeyValue.pair(w.key(), new Order(w.window().startTime().toString(), w.key(), cents)));
  }

  static KStream<String, Order> countByKey(StreamsBuilder builder, KStream<String, Order> orders, String step) {
    builder.addStateStore(Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore(step), Serdes.String(), Serdes.Long()).withCachingEnabled());
    return orders.selectKey((k, o) -> o.shop + step)
        .repartition(Repartitioned.with(Serdes.String(), ORDERS).withName(step))
        .processValues(() -> new FixedKeyProcessor<String, Order, Order>() {
          FixedKeyProcessorContext<String, Order> context;
          KeyValueStore<String, Long> counts;

          @Override public void init(FixedKeyProcessorContext<String, Order> context) {
            this.context = context;
            counts = context.getStateStore(step);
          }

          @Override public void process(FixedKeyRecord<String, Order> r) {
            Long count = counts.get(r.key());
            counts.put(r.key(), count == null ? 1 : count + 1);
            context.forward(r);
          }
        }, step);
  }
}
