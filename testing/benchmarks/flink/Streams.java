import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Scanner;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;

/**
 * Runs SQL scripts on an in-process Flink cluster. Each line of the standard input cancels the previous job, and names
 * the next script. A line on the standard output reports that its job has been submitted.
 *
 * <p>The argument is the checkpoint interval.
 */
public class Streams {
  public static void main(String[] args) throws Exception {
    Scanner scripts = new Scanner(System.in);
    JobClient job = null;
    while (scripts.hasNextLine()) {
      String script = Files.readString(Path.of(scripts.nextLine()));
      if (job != null) {
        job.cancel().get();
      }
      job = submit(script, settings(args[0]));
      System.out.println("submitted");
    }
    System.exit(0);
  }

  static JobClient submit(String script, Configuration settings) {
    TableEnvironment tables = TableEnvironment.create(settings);
    TableResult result = null;
    for (String statement : script.split(";\n")) {
      result = tables.executeSql(statement);
    }
    return result.getJobClient().orElseThrow();
  }

  static Configuration settings(String interval) {
    Configuration c = new Configuration();
    c.setString("parallelism.default", "1");
    c.setString("pipeline.object-reuse", "true"); // avoids a copy of each element
    c.setString("restart-strategy.type", "none");

    c.setString("state.backend.type", "hashmap"); // faster than RocksDB, and the state fits the heap
    c.setString("execution.checkpointing.interval", interval);
    c.setString("execution.checkpointing.storage", "filesystem");
    c.setString("execution.checkpointing.dir", Path.of("checkpoints").toUri().toString());

    c.setString("rest.bind-port", "0");
    c.setString("rest.bind-address", "127.0.0.1");
    c.setString("jobmanager.bind-host", "127.0.0.1");
    c.setString("taskmanager.bind-host", "127.0.0.1");
    return c;
  }
}
