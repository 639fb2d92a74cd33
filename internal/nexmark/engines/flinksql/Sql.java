import java.util.ArrayList;
import java.util.List;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.legacy.RichSinkFunction;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.Schema;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;

/**
 * The benchmark's queries in Flink SQL. Package nexmark defines them and their columns. The stream, the
 * arguments and the output are those of {@link Queries}.
 */
public class Sql {
  public static void main(String[] args) throws Exception {
    System.out.println(run(args[0], Long.parseLong(args[1]), Integer.parseInt(args[2]), Long.parseLong(args[3]), args[4]));
    System.exit(0);
  }

  static String run(String query, long events, int parallelism, long checkpointMillis, String folder) throws Exception {
    StreamExecutionEnvironment env = Queries.environment(parallelism, checkpointMillis, folder);
    StreamTableEnvironment tables = StreamTableEnvironment.create(env);
    tables.getConfig().set("table.local-time-zone", "UTC");
    // Tables update every 2 s, as Millrace's do. Q9 needs mini-batching for correctness: without it, the Flink 2.3
    // planner assumes that the top row never changes, and does not retract bids that were outbid.
    if (List.of("q4", "q9", "q15", "q16", "q17", "q18", "q19").contains(query)) {
      tables.getConfig().set("table.exec.mini-batch.enabled", "true");
      tables.getConfig().set("table.exec.mini-batch.allow-latency", "2s");
      tables.getConfig().set("table.exec.mini-batch.size", "50000");
    }
    declare(tables, Queries.read(env, events, parallelism));
    DataStream<Row> rows = tables.toChangelogStream(tables.sqlQuery(sql(query)));
    String sums = switch (query) {
      case "q1" -> { rows.addSink(new Queries.Sums<>(r -> (Long) r.getField(2), r -> 0)); yield "\"SumPrice\":%d"; }
      case "q5" -> { rows.addSink(new Queries.Sums<>(r -> (Long) r.getField(0), r -> (Long) r.getField(1))); yield "\"SumCount\":%d,\"SumAuction\":%d"; }
      case "q8" -> { rows.addSink(new Queries.Sums<>(r -> (Long) r.getField(0), r -> 0)); yield "\"SumID\":%d"; }
      default -> { rows.addSink(new Hashes()); yield "\"SumRows\":%d"; }
    };
    env.execute(query);
    return String.format(java.util.Locale.ROOT, "{\"Query\":\"%s\",\"Count\":%d," + sums + "}",
        query, Queries.COUNT.get(), Queries.FIRST.get(), Queries.SECOND.get());
  }

  /** In the views, ms is the event time as a number, and t is the same as a time attribute. */
  static void declare(StreamTableEnvironment tables, DataStream<Queries.Event> events) {
    tables.createTemporaryView("events", events, Schema.newBuilder()
        .columnByMetadata("t", DataTypes.TIMESTAMP_LTZ(3), "rowtime").watermark("t", "SOURCE_WATERMARK()").build());
    tables.createTemporarySystemFunction("referrer", Referrer.class);
    for (String view : List.of(
        "person AS SELECT id, s1 AS name, s2 AS us_state, t FROM events WHERE kind = 0",
        "auction AS SELECT id, `ref` AS seller, s1 AS item, `time` AS ms, t FROM events WHERE kind = 1",
        "bid AS SELECT id AS auction, `ref` AS bidder, price, s1, s2 AS extra, `time` AS ms, t FROM events WHERE kind = 2",
        "referred AS SELECT *, referrer(price, s1, 0) AS channel, referrer(price, s1, 1) AS url FROM bid",
        """
        valid AS SELECT a.id, a.seller, b.bidder, b.price, a.ms FROM auction a JOIN bid b
        ON a.id = b.auction AND b.t BETWEEN a.t AND a.t + INTERVAL '0.100' SECOND""")) {
      tables.executeSql("CREATE TEMPORARY VIEW " + view);
    }
  }

  static final String DAY = "ms / 86400000 * 86400000";
  static final String TRAFFIC = byRank("*") + ", " + byRank("DISTINCT bidder") + ", " + byRank("DISTINCT auction");

  static String byRank(String what) {
    List<String> counts = new ArrayList<>(List.of("COUNT(" + what + ")"));
    for (String rank : List.of("price < 10000", "price >= 10000 AND price < 1000000", "price >= 1000000")) {
      counts.add("COUNT(" + what + ") FILTER (WHERE " + rank + ")");
    }
    return String.join(", ", counts);
  }

  /** Selects from the first n rows of each partition. The row number is in the column "place". */
  static String top(int n, String columns, String from, String partition, String order) {
    return "SELECT " + columns + " FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY " + partition + " ORDER BY " + order
        + ") AS place FROM " + from + ") WHERE place <= " + n;
  }

  static String tumble(String table) { return "TABLE(TUMBLE(TABLE " + table + ", DESCRIPTOR(t), INTERVAL '10' SECOND))"; }

  static String sql(String query) {
    return switch (query) {
      case "q0" -> "SELECT auction, bidder, price, ms, extra FROM bid";
      case "q1" -> "SELECT auction, bidder, price * 908 / 1000, ms, extra FROM bid";
      case "q2" -> "SELECT auction, price FROM bid WHERE MOD(auction, 123) = 0";
      case "q3" -> """
          SELECT a.id, p.name, p.us_state FROM auction a JOIN person p ON a.seller = p.id
          WHERE MOD(a.id, 5) = 0 AND p.us_state IN ('OR', 'ID', 'CA')""";
      case "q4" -> "SELECT MOD(id, 5), AVG(best) FROM (SELECT id, MAX(price) AS best FROM valid GROUP BY id) GROUP BY MOD(id, 5)";
      case "q5" -> top(1, "bids, auction", """
          (SELECT auction, COUNT(*) AS bids, window_start, window_end
          FROM TABLE(HOP(TABLE bid, DESCRIPTOR(t), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
          GROUP BY auction, window_start, window_end)""", "window_start, window_end", "bids DESC, auction");
      case "q7" -> top(1, "auction, bidder, price", tumble("bid"), "window_start, window_end", "price DESC, auction, bidder");
      case "q8" -> "SELECT p.id FROM (SELECT * FROM " + tumble("person") + ") p JOIN (SELECT * FROM " + tumble("auction")
          + ") a ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end";
      case "q9" -> top(1, "id, seller, bidder, price, ms", "valid", "id", "price DESC, bidder");
      case "q11" -> "SELECT bidder, COUNT(*), MIN(ms), MAX(ms) + 10000 FROM bid GROUP BY bidder, SESSION(t, INTERVAL '10' SECOND)";
      case "q14" -> """
          SELECT auction, bidder, euros, ms,
            CASE WHEN h BETWEEN 8 AND 18 THEN CAST('day' AS STRING) WHEN h <= 6 OR h >= 20 THEN 'night' ELSE 'other' END,
            extra, CHAR_LENGTH(extra) - CHAR_LENGTH(REPLACE(extra, 'c', ''))
          FROM (SELECT *, price * 908 / 1000 AS euros, MOD(ms / 3600000, 24) AS h FROM bid)
          WHERE euros > 1000000 AND euros < 50000000""";
      case "q15" -> "SELECT " + DAY + ", " + TRAFFIC + " FROM bid GROUP BY " + DAY;
      case "q16" -> "SELECT channel, MAX(ms) / 60000 * 60000, " + DAY + ", " + TRAFFIC + " FROM referred GROUP BY channel, " + DAY;
      case "q17" -> "SELECT auction, " + DAY + ", " + byRank("*") + ", MIN(price), MAX(price), AVG(price), SUM(price) FROM bid GROUP BY auction, " + DAY;
      case "q18" -> top(1, "auction, bidder, price, ms", "bid", "bidder, auction", "ms DESC, price DESC");
      case "q19" -> top(10, "auction, bidder, price, place", "bid", "auction", "price DESC, bidder");
      case "q20" -> "SELECT b.auction, b.bidder, b.price, a.item FROM bid b JOIN auction a ON b.auction = a.id WHERE MOD(a.id, 5) = 0";
      case "q21" -> """
          SELECT * FROM (SELECT auction, bidder, price, channel,
            CASE LOWER(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
            ELSE REGEXP_EXTRACT(url, '&channel_id=([^&]*)', 1) END AS channel_id FROM referred)
          WHERE channel_id IS NOT NULL""";
      case "q22" -> """
          SELECT auction, bidder, price, channel, SPLIT_INDEX(url, '/', 3), SPLIT_INDEX(url, '/', 4), SPLIT_INDEX(url, '/', 5)
          FROM referred""";
      default -> throw new IllegalArgumentException("no query " + query);
    };
  }

  /** Part 0 of nexmark.Referrer is the channel, and part 1 the URL. */
  public static class Referrer extends ScalarFunction {
    static final int SMALL = 10_000;
    static final List<String> LARGE = List.of(Queries.Event.CHANNELS);

    /** Initialized lazily on the first call, so other queries do not pay for it. */
    static class Table {
      static final String[][] ROWS = new String[SMALL + LARGE.size()][];
      static {
        for (int n = 0; n < ROWS.length; n++) {
          long r = Queries.Event.mix(n);
          String url = String.format("https://www.example.com/%05x/%05x/%05x/item.htm?query=1", r & 0xfffff, r >>> 20 & 0xfffff, r >>> 40 & 0xfffff);
          ROWS[n] = n >= SMALL ? new String[] {LARGE.get(n - SMALL), url}
              : new String[] {"channel-" + n, n % 10 == 0 ? url : url + "&channel_id=" + 7 * n};
        }
      }
    }

    public String eval(Long price, String channel, Integer part) {
      long r = Queries.Event.mix(price);
      return Table.ROWS[(r & 1) == 0 ? SMALL + LARGE.indexOf(channel) : (int) ((r >>> 1) % SMALL)][part];
    }
  }

  /** Sums the row hashes as nexmark.Result.Add does. All strings are ASCII. */
  static class Hashes extends RichSinkFunction<Row> {
    transient long count, sum;

    @Override
    public void invoke(Row row, Context c) {
      long hash = 0;
      for (int i = 0; i < row.getArity(); i++) {
        hash = row.getField(i) instanceof String s ? text(hash, s) : number(hash, ((Number) row.getField(i)).longValue());
      }
      long times = row.getKind() == RowKind.INSERT || row.getKind() == RowKind.UPDATE_AFTER ? 1 : -1;
      count += times;
      sum += times * Queries.Event.mix(hash);
    }

    static long number(long hash, long n) { return (Long.rotateLeft(hash, 29) ^ n) * 0x9E3779B97F4A7C15L + 1; }

    static long text(long hash, String s) {
      hash = number(hash, s.length());
      long word = 0;
      for (int i = 0; i < s.length(); i++) {
        word |= (long) s.charAt(i) << 8 * (i % 8);
        if (i % 8 == 7) {
          hash = number(hash, word);
          word = 0;
        }
      }
      return number(hash, word);
    }

    @Override
    public void close() {
      Queries.COUNT.addAndGet(count);
      Queries.FIRST.addAndGet(sum);
      count = sum = 0;
    }
  }
}
