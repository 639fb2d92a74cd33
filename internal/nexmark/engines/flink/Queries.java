import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.AggregateFunction;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.api.java.tuple.Tuple3;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.datastream.KeyedStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.co.ProcessJoinFunction;
import org.apache.flink.streaming.api.functions.sink.legacy.RichSinkFunction;
import org.apache.flink.streaming.api.functions.windowing.ProcessWindowFunction;
import org.apache.flink.streaming.api.windowing.assigners.SlidingEventTimeWindows;
import org.apache.flink.streaming.api.windowing.assigners.TumblingEventTimeWindows;
import org.apache.flink.streaming.api.windowing.windows.TimeWindow;
import org.apache.flink.util.Collector;

/**
 * The benchmark's queries as a Flink user would write them, on an in-process Flink cluster. Package
 * nexmark defines the stream and the queries. The last line of the output is the result, as JSON.
 *
 * <p>Arguments: query, number of events, parallelism, checkpoint interval in ms, checkpoint directory. If
 * brokers and a topic follow, the events are read from Kafka.
 */
public class Queries {
  // Totals over all subtasks. The meaning of FIRST and SECOND depends on the query.
  static final AtomicLong COUNT = new AtomicLong(), FIRST = new AtomicLong(), SECOND = new AtomicLong();

  public static void main(String[] args) throws Exception {
    String query = args[0];
    long events = Long.parseLong(args[1]);
    int parallelism = Integer.parseInt(args[2]);
    StreamExecutionEnvironment env = environment(parallelism, Long.parseLong(args[3]), args[4]);
    DataStream<Event> stream = args.length > 5 ? fetch(env, args[5], args[6]) : read(env, events, parallelism);
    String first, second = "";
    switch (query) {
      case "q1" -> { q1(stream); first = "SumPrice"; }
      case "q5" -> { q5(stream); first = "SumCount"; second = "SumAuction"; }
      case "q8" -> { q8(stream); first = "SumID"; }
      case "within" -> { within(stream); first = "SumPrice"; }
      default -> throw new IllegalArgumentException("no query " + query);
    }
    env.execute(query);
    String more = second.isEmpty() ? "" : ",\"" + second + "\":" + SECOND;
    System.out.println("{\"Query\":\"" + query + "\",\"Count\":" + COUNT + ",\"" + first + "\":" + FIRST + more + "}");
    System.exit(0);
  }

  static StreamExecutionEnvironment environment(int parallelism, long checkpointMillis, String folder) {
    Configuration c = new Configuration();
    c.setString("state.backend.type", "hashmap"); // the fastest one
    c.setString("execution.checkpointing.storage", "filesystem");
    c.setString("execution.checkpointing.dir", "file://" + folder);
    c.setString("taskmanager.memory.network.min", "64m");
    c.setString("taskmanager.memory.network.max", "64m");
    c.setString("pipeline.object-reuse", "true"); // avoids a copy of each element
    c.setString("rest.port", "0");
    c.setString("rest.bind-address", "127.0.0.1");
    StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(parallelism, c);
    env.enableCheckpointing(checkpointMillis);
    return env;
  }

  /**
   * Generates the events. Flink gives each subtask a contiguous range of numbers. This remaps them
   * round-robin, so that all subtasks are at about the same event time.
   */
  static DataStream<Event> read(StreamExecutionEnvironment env, long events, int parallelism) {
    long each = (events + parallelism - 1) / parallelism;
    return env.fromSequence(0, each * parallelism - 1)
        .map(n -> Event.at(n % each * parallelism + n / each))
        .returns(Types.POJO(Event.class))
        .filter(e -> e.number < events)
        .assignTimestampsAndWatermarks(WatermarkStrategy.<Event>forMonotonousTimestamps().withTimestampAssigner((e, t) -> e.time));
  }

  /** Reads the events from a topic, with their records' timestamps and a watermark for each partition. */
  static DataStream<Event> fetch(StreamExecutionEnvironment env, String brokers, String topic) {
    KafkaSource<Event> source = KafkaSource.<Event>builder()
        .setBootstrapServers(brokers)
        .setTopics(topic)
        .setStartingOffsets(OffsetsInitializer.earliest())
        .setBounded(OffsetsInitializer.latest())
        .setProperty("isolation.level", "read_committed")
        .setProperty("max.poll.records", "5000") // fewer handovers between the fetcher and task threads
        .setValueOnlyDeserializer(new Decoding())
        .build();
    return env.fromSource(source, WatermarkStrategy.forMonotonousTimestamps(), topic);
  }

  /** Deserializes the records that package topic writes. */
  static class Decoding extends AbstractDeserializationSchema<Event> {
    @Override
    public Event deserialize(byte[] value) {
      ByteBuffer b = ByteBuffer.wrap(value);
      Event e = new Event();
      e.kind = b.get(); e.time = b.getLong(); e.id = b.getLong(); e.ref = b.getLong(); e.price = b.getLong();
      e.s1 = text(b); e.s2 = text(b);
      return e;
    }

    static String text(ByteBuffer b) {
      int length = b.get() & 255, from = b.position();
      b.position(from + length);
      return new String(b.array(), from, length, StandardCharsets.UTF_8);
    }
  }

  static void q1(DataStream<Event> events) {
    events.filter(e -> e.kind == Event.BID)
        .map(e -> e.withPrice(e.price * 908 / 1000))
        .returns(Types.POJO(Event.class))
        .addSink(new Sums<>(e -> e.price, e -> 0));
  }

  static void q5(DataStream<Event> events) {
    events.filter(e -> e.kind == Event.BID)
        .map(e -> e.id).returns(Types.LONG)
        .keyBy(id -> id)
        .window(SlidingEventTimeWindows.of(Duration.ofSeconds(10), Duration.ofSeconds(2)))
        .aggregate(new Counting(), new WithWindow())
        .keyBy(t -> t.f0)
        .window(TumblingEventTimeWindows.of(Duration.ofSeconds(2)))
        .reduce((a, b) -> a.f2 > b.f2 || a.f2.equals(b.f2) && a.f1 < b.f1 ? a : b)
        .addSink(new Sums<>(t -> t.f2, t -> t.f1));
  }

  static void q8(DataStream<Event> events) {
    DataStream<Tuple2<Long, String>> persons = events.filter(e -> e.kind == Event.PERSON)
        .map(e -> Tuple2.of(e.id, e.s1)).returns(Types.TUPLE(Types.LONG, Types.STRING));
    DataStream<Long> sellers = events.filter(e -> e.kind == Event.AUCTION).map(e -> e.ref).returns(Types.LONG);
    persons.join(sellers).where(p -> p.f0, Types.LONG).equalTo(s -> s, Types.LONG)
        .window(TumblingEventTimeWindows.of(Duration.ofSeconds(10)))
        .apply((p, s) -> p.f0, Types.LONG)
        .addSink(new Sums<>(id -> id, id -> 0));
  }

  static void within(DataStream<Event> events) {
    side(events, 0).intervalJoin(side(events, 1))
        .between(Duration.ofMinutes(-5), Duration.ofMinutes(5))
        .process(new ProcessJoinFunction<Long, Long, Long>() {
          @Override
          public void processElement(Long a, Long b, Context c, Collector<Long> out) { out.collect(a + b); }
        }, Types.LONG)
        .addSink(new Sums<>(sum -> sum, sum -> 0));
  }

  static KeyedStream<Long, Long> side(DataStream<Event> events, int odd) {
    return events.filter(e -> e.kind == Event.BID && e.price / 1_000_000 % 2 == odd)
        .map(e -> e.price).returns(Types.LONG)
        .keyBy(price -> price % 1_000_000);
  }

  static class Counting implements AggregateFunction<Long, Long, Long> {
    @Override public Long createAccumulator() { return 0L; }
    @Override public Long add(Long id, Long n) { return n + 1; }
    @Override public Long getResult(Long n) { return n; }
    @Override public Long merge(Long a, Long b) { return a + b; }
  }

  /** Emits (window end, auction, bid count). */
  static class WithWindow extends ProcessWindowFunction<Long, Tuple3<Long, Long, Long>, Long, TimeWindow> {
    @Override
    public void process(Long id, Context c, Iterable<Long> n, Collector<Tuple3<Long, Long, Long>> out) {
      out.collect(Tuple3.of(c.window().getEnd(), id, n.iterator().next()));
    }
  }

  interface Number<T> extends java.io.Serializable { long of(T result); }

  /** Counts the results, and sums two values extracted from each. */
  static class Sums<T> extends RichSinkFunction<T> {
    final Number<T> a, b;
    transient long count, first, second;

    Sums(Number<T> a, Number<T> b) { this.a = a; this.b = b; }

    @Override
    public void invoke(T result, Context c) { count++; first += a.of(result); second += b.of(result); }

    @Override
    public void close() {
      COUNT.addAndGet(count);
      FIRST.addAndGet(first);
      SECOND.addAndGet(second);
      count = first = second = 0;
    }
  }

  /** An event of the benchmark, as package nexmark generates it. */
  public static class Event {
    public static final byte PERSON = 0, AUCTION = 1, BID = 2;
    public byte kind;
    public long number, time, id, ref, price;
    public String s1, s2;

    public Event() {}

    Event withPrice(long price) {
      Event e = new Event();
      e.kind = kind; e.number = number; e.time = time; e.id = id; e.ref = ref; e.price = price; e.s1 = s1; e.s2 = s2;
      return e;
    }

    static final String[] NAMES = {"Peter Smith", "Kate Walton", "Luke Abrams", "Sarah Shultz", "Vicky Noris", "Saul Jones", "Deiter Spencer", "Julie White"};
    static final String[] STATES = {"AZ", "CA", "ID", "OR", "WA", "WY", "NY", "TX"};
    static final String[] CHANNELS = {"Google", "Facebook", "Baidu", "Apple"};
    static final String[] EXTRAS = new String[8];
    static { for (int i = 0; i < 8; i++) EXTRAS[i] = "abcdefghijklmnopqrstuvwxyzabcdefghijkl0" + i; }

    static Event at(long i) {
      Event e = new Event();
      long cycle = i / 50, offset = i % 50, r = mix(i);
      e.number = i;
      e.time = i / 10;
      if (offset == 0) {
        e.kind = PERSON;
        e.id = 1000 + cycle;
        e.s1 = NAMES[(int) (r & 7)];
        e.s2 = STATES[(int) (r >>> 3 & 7)];
      } else if (offset <= 3) {
        e.kind = AUCTION;
        e.id = 1000 + cycle * 3 + offset - 1;
        e.ref = (r & 3) != 0 ? hot(cycle) : recent(cycle, 1000, r >>> 8);
        e.price = (r >>> 20) % 10_000 + 1;
        e.s1 = NAMES[(int) (r >>> 40 & 7)];
        e.s2 = EXTRAS[(int) (r >>> 44 & 7)];
      } else {
        e.kind = BID;
        long lastAuction = cycle * 3 + 2, r2 = mix(r);
        e.id = (r & 1) != 0 ? hot(lastAuction) : recent(lastAuction, 100, r >>> 8);
        e.ref = (r2 & 3) != 0 ? hot(cycle) : recent(cycle, 1000, r2 >>> 8);
        e.price = (r2 >>> 24) % 100_000_000 + 1;
        e.s1 = CHANNELS[(int) (r >>> 40 & 3)];
        e.s2 = EXTRAS[(int) (r >>> 44 & 7)];
      }
      return e;
    }

    static long hot(long last) { return 1000 + last / 100 * 100; }

    static long recent(long last, long span, long random) { return 1000 + last - random % (Math.min(last, span - 1) + 1); }

    static long mix(long x) {
      x += 0x9E3779B97F4A7C15L;
      x = (x ^ x >>> 30) * 0xBF58476D1CE4E5B9L;
      x = (x ^ x >>> 27) * 0x94D049BB133111EBL;
      return x ^ x >>> 31;
    }
  }
}
