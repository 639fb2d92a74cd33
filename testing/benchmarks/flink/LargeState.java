import java.lang.management.ManagementFactory;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HexFormat;
import java.util.Locale;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichFilterFunction;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.api.common.state.StateTtlConfig;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.checkpoint.CheckpointStatsSnapshot;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.legacy.SinkFunction;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;

/**
 * The jobs of ../largestate on an in-process Flink cluster with RocksDB. That program defines the input, the hashes
 * and the JSON output.
 *
 * <p>Arguments: query, number of keys, managed memory, checkpoint interval, directory.
 */
public class LargeState {
  static final String JOIN = "SELECT o.id, o.cents, o.note, c.name FROM orders o JOIN customers c ON c.id = o.customer";
  static final int ORDERS_PER_CUSTOMER = 20;

  // The tasks run in this process, and leave their measurements here.
  static volatile long inputRows, resultRows, checksum, startCpuNanos, endCpuNanos;

  public static void main(String[] args) throws Exception {
    String query = args[0];
    long keys = Long.parseLong(args[1]);
    Configuration settings = settings(args[2], args[3], Path.of(args[4]).toAbsolutePath());

    // A smaller job runs first, so that class loading and most JIT compilation precede the measurement.
    run(query, Math.max(ORDERS_PER_CUSTOMER, keys / 10), settings);
    CheckpointStatsSnapshot checkpoints = run(query, keys, settings);

    System.out.printf(Locale.ROOT,
        "{\"input\":%d,\"rows\":%d,\"checksum\":%s,\"stateBytes\":%d,\"checkpoints\":%d,\"cpu\":%.2f}%n",
        inputRows, resultRows, Long.toUnsignedString(checksum),
        checkpoints.getHistory().getLatestCompletedCheckpoint().getStateSize(),
        checkpoints.getCounts().getNumberOfCompletedCheckpoints(), (endCpuNanos - startCpuNanos) / 1e9);
    System.exit(0);
  }

  static Configuration settings(String memory, String interval, Path directory) {
    Configuration c = new Configuration();
    c.setString("parallelism.default", "1");
    c.setString("taskmanager.memory.managed.size", memory);
    c.setString("io.tmp.dirs", directory.toString());

    c.setString("state.backend.type", "rocksdb");
    // Most lookups are for new keys, which a Bloom filter answers without reading a data block.
    c.setString("state.backend.rocksdb.use-bloom-filter", "true");
    // Whole indexes and filters would evict each other from a small block cache.
    c.setString("state.backend.rocksdb.memory.partitioned-index-filters", "true");

    c.setString("execution.checkpointing.interval", interval);
    c.setString("execution.checkpointing.incremental", "true");
    c.setString("execution.checkpointing.storage", "filesystem");
    c.setString("execution.checkpointing.dir", directory.resolve("checkpoints").toUri().toString());
    c.setString("restart-strategy.type", "none"); // the sink's totals are not restored

    c.setString("pipeline.object-reuse", "true"); // avoids a copy of each element
    c.setString("pipeline.generic-types", "false"); // a type that needs Kryo fails the job

    // Mini-batches fold the changes of a key before they reach the state.
    c.setString("table.exec.mini-batch.enabled", "true");
    c.setString("table.exec.mini-batch.allow-latency", interval);
    c.setString("table.exec.mini-batch.size", "5000");

    c.setString("rest.bind-port", "0");
    c.setString("rest.bind-address", "127.0.0.1");
    c.setString("jobmanager.bind-host", "127.0.0.1");
    c.setString("taskmanager.bind-host", "127.0.0.1");
    return c;
  }

  static CheckpointStatsSnapshot run(String query, long keys, Configuration settings) throws Exception {
    StreamExecutionEnvironment env = new StreamExecutionEnvironment(settings);
    switch (query) {
      case "dedup" -> deduplicate(env, keys);
      case "join" -> join(env, keys);
      default -> throw new IllegalArgumentException("unknown query " + query);
    }

    // Unlike env.execute, an explicit cluster outlives the job, and so do the statistics of its checkpoints.
    // The only slot gets all of the managed memory.
    var oneSlot = new MiniClusterConfiguration.Builder().setConfiguration(settings).setNumSlotsPerTaskManager(1).build();
    endCpuNanos = 0;
    try (MiniCluster cluster = new MiniCluster(oneSlot)) {
      cluster.start();
      JobID job = cluster.executeJobBlocking(env.getStreamGraph().getJobGraph()).getJobID();
      if (endCpuNanos == 0) {
        throw new IllegalStateException("the job ended without a final checkpoint");
      }
      return cluster.getArchivedExecutionGraph(job).get().getCheckpointStatsSnapshot();
    }
  }

  /** Starts the measurement at the first number. */
  static DataStream<Long> readNumbers(StreamExecutionEnvironment env, long length) {
    inputRows = length;
    return env.fromSequence(0, length - 1).map(i -> {
      if (i == 0) {
        startCpuNanos = cpuNanos();
      }
      return i;
    }, Types.LONG);
  }

  static void deduplicate(StreamExecutionEnvironment env, long keys) {
    readNumbers(env, keys + keys / 9)
        .map(LargeState::messageAt, Types.<Tuple2<String, Long>>TUPLE(Types.STRING, Types.LONG))
        .keyBy(message -> message.f0, Types.STRING)
        .filter(new IsFirst())
        .addSink(new Totals<>() {
          @Override
          public void invoke(Tuple2<String, Long> message, Context context) {
            add(1, hashText(message.f1, message.f0));
          }
        });
  }

  static Tuple2<String, Long> messageAt(long i) {
    long key = i - i / 10;
    if (i % 10 == 9) {
      key -= 1 + random(i) % key;
    }
    return Tuple2.of(randomText(key, 2), i);
  }

  static class IsFirst extends RichFilterFunction<Tuple2<String, Long>> {
    transient ValueState<Boolean> seen;

    @Override
    public void open(OpenContext context) {
      var descriptor = new ValueStateDescriptor<>("seen", Types.BOOLEAN);
      descriptor.enableTimeToLive(StateTtlConfig.newBuilder(Duration.ofHours(24)).build());
      seen = getRuntimeContext().getState(descriptor);
    }

    @Override
    public boolean filter(Tuple2<String, Long> message) throws Exception {
      if (seen.value() != null) {
        return false;
      }
      seen.update(true);
      return true;
    }
  }

  record Changelog(long customers, long orders) implements java.io.Serializable {
    long inserts() { return customers + orders; }

    long length() { return inserts() + orders / 4; }

    boolean isCustomer(long i) { return i < customers || i >= inserts() && i % 100 == 0; }

    RowKind kindAt(long i) { return i < inserts() ? RowKind.INSERT : RowKind.UPDATE_AFTER; }

    Row customerAt(long i) {
      long id = i < inserts() ? i : random(i) % customers;
      return Row.ofKind(kindAt(i), id, randomText(i, 2));
    }

    Row orderAt(long i) {
      long r = random(i);
      long id = i < inserts() ? i - customers : r % orders;
      long owner = i >= inserts() && i % 10 == 1 ? random(r) : random(~id);
      return Row.ofKind(kindAt(i), id, owner % customers, (r >> 32) % 1_000_000, randomText(id, 6));
    }
  }

  static void join(StreamExecutionEnvironment env, long keys) {
    Changelog changes = new Changelog(keys / ORDERS_PER_CUSTOMER, keys);
    DataStream<Long> numbers = readNumbers(env, changes.length());
    DataStream<Row> customers = numbers.filter(changes::isCustomer)
        .map(changes::customerAt, Types.ROW_NAMED(new String[] {"id", "name"}, Types.LONG, Types.STRING));
    DataStream<Row> orders = numbers.filter(i -> !changes.isCustomer(i))
        .map(changes::orderAt, Types.ROW_NAMED(
            new String[] {"id", "customer", "cents", "note"}, Types.LONG, Types.LONG, Types.LONG, Types.STRING));

    StreamTableEnvironment tables = StreamTableEnvironment.create(env);
    Schema keyed = Schema.newBuilder().primaryKey("id").build(); // the columns are those of the stream
    tables.createTemporaryView("customers", tables.fromChangelogStream(customers, keyed, ChangelogMode.upsert()));
    tables.createTemporaryView("orders", tables.fromChangelogStream(orders, keyed, ChangelogMode.upsert()));

    tables.toChangelogStream(tables.sqlQuery(JOIN)).addSink(new Totals<>() {
      @Override
      public void invoke(Row row, Context context) {
        boolean isAdded = row.getKind() == RowKind.INSERT || row.getKind() == RowKind.UPDATE_AFTER;
        long numbers = mix((Long) row.getField(0)) + (Long) row.getField(1);
        add(isAdded ? 1 : -1, hashText(hashText(numbers, (String) row.getField(2)), (String) row.getField(3)));
      }
    });
  }

  /** Sums the net result, and ends the measurement when a checkpoint completes after the last row. */
  abstract static class Totals<T> implements SinkFunction<T>, CheckpointListener {
    long rows, hashes;
    boolean isFinished;

    void add(long sign, long hash) {
      rows += sign;
      hashes += sign * hash;
    }

    @Override
    public void finish() {
      resultRows = rows;
      checksum = hashes;
      isFinished = true;
    }

    @Override
    public void notifyCheckpointComplete(long id) {
      if (isFinished) {
        endCpuNanos = cpuNanos();
      }
    }
  }

  /** Includes the native threads, in which RocksDB flushes and compacts. */
  static long cpuNanos() {
    return ((com.sun.management.OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean()).getProcessCpuTime();
  }

  static long mix(long x) {
    x += 0x9e3779b97f4a7c15L;
    x = (x ^ x >>> 30) * 0xbf58476d1ce4e5b9L;
    x = (x ^ x >>> 27) * 0x94d049bb133111ebL;
    return x ^ x >>> 31;
  }

  static long random(long seed) { return mix(seed) >>> 1; }

  static String randomText(long seed, int words) {
    StringBuilder text = new StringBuilder(16 * words);
    for (int i = 0; i < words; i++) {
      seed = mix(seed);
      text.append(HexFormat.of().toHexDigits(seed));
    }
    return text.toString();
  }

  static long hashText(long hash, String text) {
    for (int i = 0; i < text.length(); i++) {
      hash = hash * 31 + text.charAt(i);
    }
    return mix(hash);
  }
}
