import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.LongAdder;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.kstream.StreamJoined;
import org.apache.kafka.streams.kstream.TimeWindows;

/**
 * Q5 and Q8 as a user of Kafka Streams would write them: exactly once, with the state in RocksDB. Package nexmark
 * defines the stream and the queries. The last line of the output is the result, as JSON.
 *
 * <p>Arguments: query, number of events, threads, commit interval in ms, state directory, brokers, topic.
 */
public class Streams {
  static final LongAdder READ = new LongAdder(), SENT = new LongAdder(), RECEIVED = new LongAdder();
  static final LongAdder PAIRS = new LongAdder(), IDS = new LongAdder();
  static final Map<Long, Bids> HOTTEST = new ConcurrentHashMap<>(); // keyed by window end

  static int threads;
  /** Watermarks do not propagate through topics, and one thread may get far ahead of another. A shorter grace period drops records. */
  static Duration grace;

  public static void main(String[] args) throws Exception {
    String query = args[0];
    long events = Long.parseLong(args[1]), commitMillis = Long.parseLong(args[3]);
    threads = Integer.parseInt(args[2]);
    grace = Duration.ofMillis(events / 10); // as long as the stream
    StreamsBuilder builder = new StreamsBuilder();
    KStream<byte[], Event> stream = builder.stream(args[6], Consumed.with(Serdes.ByteArray(), Event.SERDE)).peek((k, e) -> READ.increment());
    switch (query) {
      case "q5" -> q5(stream);
      case "q8" -> q8(stream);
      default -> throw new IllegalArgumentException("no query " + query);
    }
    try (KafkaStreams streams = new KafkaStreams(builder.build(), properties(query, commitMillis, args[4], args[5]))) {
      streams.start();
      awaitEnd(streams, events, query.equals("q5") ? commitMillis + 5000 : 0); // cached counts are flushed on commit
    }
    System.out.println(query.equals("q5")
        ? "{\"Query\":\"q5\",\"Count\":" + HOTTEST.size() + ",\"SumCount\":" + HOTTEST.values().stream().mapToLong(Bids::count).sum()
            + ",\"SumAuction\":" + HOTTEST.values().stream().mapToLong(Bids::auction).sum() + "}"
        : "{\"Query\":\"q8\",\"Count\":" + PAIRS + ",\"SumID\":" + IDS + "}");
  }

  /** Cache sizes, batch sizes and the commit interval are larger than the defaults, which saves CPU. */
  static Properties properties(String query, long commitMillis, String folder, String brokers) {
    Properties p = new Properties();
    p.put("application.id", "nexmark-" + query + "-streams-" + Long.toHexString(System.nanoTime()));
    p.put("bootstrap.servers", brokers);
    p.put("state.dir", folder);
    p.put("num.stream.threads", "" + threads);
    p.put("processing.guarantee", "exactly_once_v2");
    p.put("commit.interval.ms", "" + commitMillis);
    p.put("producer.transaction.timeout.ms", "" + (commitMillis + 60_000));
    p.put("statestore.cache.max.bytes", "67108864");
    p.put("producer.linger.ms", "20");
    p.put("producer.batch.size", "262144");
    p.put("max.poll.records", "5000");
    p.put("max.partition.fetch.bytes", "8388608");
    return p;
  }

  /** Kafka Streams has no end of input, so this waits until all events are read and no record has been in flight for quietMillis. */
  static void awaitEnd(KafkaStreams streams, long events, long quietMillis) throws InterruptedException {
    for (long sent = -1, since = 0; ; Thread.sleep(50)) {
      if (streams.state().hasStartedOrFinishedShuttingDown()) throw new IllegalStateException("Kafka Streams has failed");
      if (READ.sum() < events || SENT.sum() != sent || RECEIVED.sum() < sent) {
        sent = SENT.sum();
        since = System.nanoTime();
      } else if (System.nanoTime() - since >= quietMillis * 1_000_000) {
        return;
      }
    }
  }

  /** Repartitions the records by key, and counts those in flight. */
  static <V> KStream<Long, V> shuffle(KStream<Long, V> records, String name, Serde<V> values) {
    return records.peek((k, v) -> SENT.increment())
        .repartition(Repartitioned.with(Serdes.Long(), values).withName(name).withNumberOfPartitions(threads))
        .peek((k, v) -> RECEIVED.increment());
  }

  /** Counts only increase, so the maximum over all updates is the final maximum. This is cheaper than suppressing updates. */
  static void q5(KStream<byte[], Event> events) {
    KStream<Long, byte[]> bids = events.filter((k, e) -> e.kind == Event.BID).map((k, e) -> KeyValue.pair(e.id, new byte[0]));
    KStream<Long, Bids> counts = shuffle(bids, "bids", Serdes.ByteArray())
        .groupByKey(Grouped.with(Serdes.Long(), Serdes.ByteArray()))
        .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofSeconds(10), grace).advanceBy(Duration.ofSeconds(2)))
        .count()
        .toStream().map((w, count) -> KeyValue.pair(w.window().end(), new Bids(w.key(), count)));
    shuffle(counts, "counts", Bids.SERDE)
        .groupByKey(Grouped.with(Serdes.Long(), Bids.SERDE))
        .reduce((a, b) -> a.count > b.count || a.count == b.count && a.auction < b.auction ? a : b)
        .toStream().foreach(HOTTEST::put);
  }

  /** Kafka Streams has no tumbling-window join, so each value is a window index, and pairs from different windows are dropped. */
  static void q8(KStream<byte[], Event> events) {
    KStream<Long, Long> persons = events.filter((k, e) -> e.kind == Event.PERSON).map((k, e) -> KeyValue.pair(e.id, e.time / 10_000));
    KStream<Long, Long> sellers = events.filter((k, e) -> e.kind == Event.AUCTION).map((k, e) -> KeyValue.pair(e.ref, e.time / 10_000));
    shuffle(persons, "persons", Serdes.Long())
        .join(shuffle(sellers, "sellers", Serdes.Long()), Long::equals, JoinWindows.ofTimeDifferenceAndGrace(Duration.ofSeconds(10), grace),
            StreamJoined.with(Serdes.Long(), Serdes.Long(), Serdes.Long()))
        .filter((person, together) -> together)
        .foreach((person, together) -> { PAIRS.increment(); IDS.add(person); });
  }

  record Bids(long auction, long count) {
    static final Serde<Bids> SERDE = Serdes.serdeFrom(
        (topic, b) -> ByteBuffer.allocate(16).putLong(b.auction).putLong(b.count).array(),
        (topic, b) -> b == null ? null : new Bids(ByteBuffer.wrap(b).getLong(0), ByteBuffer.wrap(b).getLong(8)));
  }

  /** An event of the benchmark, as package topic writes it. */
  record Event(byte kind, long time, long id, long ref, long price, String s1, String s2) {
    static final byte PERSON = 0, AUCTION = 1, BID = 2;
    static final Serde<Event> SERDE = Serdes.serdeFrom((topic, e) -> { throw new UnsupportedOperationException("events are only read"); }, (topic, value) -> {
      ByteBuffer b = ByteBuffer.wrap(value);
      return new Event(b.get(), b.getLong(), b.getLong(), b.getLong(), b.getLong(), text(b), text(b));
    });

    static String text(ByteBuffer b) {
      int length = b.get() & 255, from = b.position();
      b.position(from + length);
      return new String(b.array(), from, length, StandardCharsets.UTF_8);
    }
  }
}
