import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.*;
import java.util.*;
import java.util.stream.*;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.Table;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.expressions.*;
import org.apache.iceberg.hadoop.HadoopTables;
import org.apache.iceberg.types.Types;
import org.apache.iceberg.util.*;

/**
 * Prints the rows of the tables whose metadata files are the arguments, each after the index of its table. It also
 * filters by each value, which fails if partition values or column bounds make the library skip a matching file.
 */
public class Read {
  public static void main(String[] args) throws Exception {
    var out = new java.io.PrintStream(System.out, true, "UTF-8");
    for (int i = 0; i < args.length; i++) {
      Table table = new HadoopTables(new Configuration()).load(args[i]);
      List<Record> rows = read(table, Expressions.alwaysTrue());
      for (Record row : rows) out.println(i + " " + text(row));
      for (Types.NestedField column : table.schema().columns()) {
        if (!column.type().isPrimitiveType()) continue;
        String name = column.name();
        for (Record row : rows) {
          Object value = row.getField(name);
          Expression filter = value == null ? Expressions.isNull(name) : NaNUtil.isNaN(value) ? Expressions.isNaN(name) : Expressions.equal(name, literal(value));
          long want = rows.stream().filter(r -> text(r.getField(name)).equals(text(value))).count();
          long got = read(table, filter).size();
          if (got != want) out.println(i + " WRONG: " + filter + " matches " + got + " rows instead of " + want);
        }
      }
    }
  }

  static List<Record> read(Table table, Expression filter) throws Exception {
    List<Record> rows = new ArrayList<>();
    try (var scan = IcebergGenerics.read(table).where(filter).build()) {
      scan.forEach(rows::add);
    }
    return rows;
  }

  static Object literal(Object v) {
    if (v instanceof OffsetDateTime t) return DateTimeUtil.microsFromTimestamptz(t);
    if (v instanceof LocalDateTime t) return DateTimeUtil.microsFromTimestamp(t);
    if (v instanceof LocalDate d) return (int) d.toEpochDay();
    return v;
  }

  static String text(Object v) {
    if (v instanceof Record r) return IntStream.range(0, r.size()).mapToObj(i -> text(r.get(i))).collect(Collectors.joining(" ", "(", ")"));
    if (v instanceof List<?> l) return l.stream().map(Read::text).collect(Collectors.joining(" ", "[", "]"));
    if (v instanceof Map<?, ?> m) return m.entrySet().stream().map(e -> text(e.getKey()) + ":" + text(e.getValue())).sorted().collect(Collectors.joining(" ", "{", "}"));
    if (v instanceof ByteBuffer b) return text(ByteBuffers.toByteArray(b));
    if (v instanceof byte[] b) return "x" + HexFormat.of().formatHex(b);
    if (v instanceof BigDecimal d) return d.toPlainString();
    if (v instanceof String s) return "'" + s + "'";
    if (v instanceof OffsetDateTime || v instanceof LocalDateTime) return literal(v) + "us";
    return String.valueOf(v);
  }
}
