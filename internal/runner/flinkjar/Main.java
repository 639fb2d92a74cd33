package millrace;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.MissingNode;
import java.io.InputStream;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import org.apache.beam.runners.flink.FlinkPipelineRunner;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.JobStatus;
import org.apache.flink.client.deployment.ClusterClientFactory;
import org.apache.flink.client.deployment.ClusterDescriptor;
import org.apache.flink.client.deployment.DefaultClusterClientServiceLoader;
import org.apache.flink.client.program.rest.RestClusterClient;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.runtime.client.JobStatusMessage;
import org.apache.flink.runtime.rest.messages.EmptyRequestBody;
import org.apache.flink.runtime.rest.messages.JobConfigHeaders;
import org.apache.flink.runtime.rest.messages.JobConfigInfo;
import org.apache.flink.runtime.rest.messages.JobMessageParameters;
import org.apache.flink.runtime.rest.messages.checkpoints.CheckpointStatistics;
import org.apache.flink.runtime.rest.messages.checkpoints.CheckpointingStatistics;
import org.apache.flink.runtime.rest.messages.checkpoints.CheckpointingStatisticsHeaders;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * The main class of a jar. On a session cluster, it refuses to start a job that would repeat the output of another job. It
 * reads the JSON of jobIdentity in runners/distributed/identity.go.
 *
 * <p>Main.class is compiled from this file, so that writing a jar needs no JDK. After a change, run the tests of this
 * package with MILLRACE_TEST_FLINK_JARS and -update.
 */
public final class Main {
  private static final String ANOTHER_NAME = "write the jar with another name (-engine-option job_name=NAME)";
  private static final List<String> SESSION_TARGETS = List.of("remote", "kubernetes-session", "yarn-session");
  private static final long POLL_MILLIS = 500;
  private static final long INITIALIZATION_MILLIS = 60_000;
  private static final long SUBMISSION_MILLIS = 600_000;
  private static final ObjectMapper JSON = new ObjectMapper();

  private final RestClusterClient<?> flink;
  private final JsonNode identity;

  private Main(RestClusterClient<?> flink) throws Exception {
    this.flink = flink;
    try (InputStream options = Main.class.getResourceAsStream("/BEAM-PIPELINE/job/pipeline-options.json")) {
      identity = JSON.readTree(JSON.readTree(options).path("beam:option:millrace_identity:v1").asText());
    }
  }

  public static void main(String[] args) throws Exception {
    Configuration config = (Configuration) StreamExecutionEnvironment.getExecutionEnvironment().getConfiguration();

    // In application mode, the cluster has only this job, and runs the main class again to recover it.
    if (!SESSION_TARGETS.contains(config.getString("execution.target", ""))) {
      FlinkPipelineRunner.main(args);
      return;
    }

    ClusterClientFactory<Object> factory = new DefaultClusterClientServiceLoader().getClusterClientFactory(config);
    try (ClusterDescriptor<Object> cluster = factory.createClusterDescriptor(config);
        RestClusterClient<?> flink = (RestClusterClient<?>) cluster.retrieve(factory.getClusterId(config)).getClusterClient()) {
      Main main = new Main(flink);
      main.refuseRepetition(config.getString("execution.state-recovery.path", config.getString("execution.savepoint.path", "")));

      // Unless the client is detached, Beam returns only when the job has ended.
      Thread watcher = new Thread(main::watchForSimultaneousJobs);
      watcher.setDaemon(true);
      watcher.start();
      try {
        FlinkPipelineRunner.main(args);
      } finally {
        watcher.interrupt();
      }
      main.cancelLaterJobs();
    }
  }

  private void refuseRepetition(String savepoint) throws Exception {
    List<JobStatusMessage> jobs = listSameJobs();
    for (JobStatusMessage job : jobs) {
      if (!job.getJobState().isGloballyTerminalState()) {
        throw new IllegalStateException(String.format(
            "the job \"%s\" is already running, so a second job would repeat its output. To upgrade it, stop it with a savepoint "
                + "(flink stop %s), and repeat this command with -s and the savepoint's path. An upgrade must keep the job's "
                + "input; to add a topic or file, run a job with only that input under another name. To run both, %s",
            job.getJobName(), job.getJobId(), ANOTHER_NAME));
      }
    }
    if (!savepoint.isEmpty() || !identity.path("unbounded").asBoolean()) {
      return;
    }

    // A job without state has committed nothing.
    for (int i = jobs.size() - 1; i >= 0; i--) {
      String state = lastStateOf(jobs.get(i).getJobId());
      if (state != null) {
        throw new IllegalStateException(String.format(
            "the job \"%s\" has already run, so a start without its state would repeat its output. To continue it, add -s %s. "
                + "To start from scratch, %s",
            jobs.get(i).getJobName(), state, ANOTHER_NAME));
      }
    }
  }

  /** Commands that start at the same moment find no running job, so each submits one. */
  private void watchForSimultaneousJobs() {
    long deadline = System.currentTimeMillis() + SUBMISSION_MILLIS;
    try {
      while (System.currentTimeMillis() < deadline && !cancelLaterJobs()) {
        Thread.sleep(POLL_MILLIS);
      }
    } catch (InterruptedException e) {
      // Beam has returned, and main repeats the check.
    } catch (Exception e) {
      System.err.println("failed to check whether another command has started this job at the same time: " + e);
    }
  }

  /** Cancels all running jobs with this identity except the first, and reports whether there were any. */
  private boolean cancelLaterJobs() throws Exception {
    List<JobStatusMessage> running = listSameJobs();
    running.removeIf(job -> job.getJobState().isGloballyTerminalState() || job.getJobState() == JobStatus.CANCELLING);
    for (int i = 1; i < running.size(); i++) {
      System.err.printf("two commands have started this job at the same time; %s keeps running, and %s is cancelled%n",
          running.get(0).getJobId(), running.get(i).getJobId());
      flink.cancel(running.get(i).getJobId()).get();
    }
    return running.size() > 1;
  }

  /** Returns the running and ended jobs that have this identity, oldest first. */
  private List<JobStatusMessage> listSameJobs() throws Exception {
    List<JobStatusMessage> same = new ArrayList<>();
    for (JobStatusMessage job : flink.listJobs().get()) {
      if (job.getJobName().startsWith(identity.path("name").asText()) && isSameJob(identityOf(job))) {
        same.add(job);
      }
    }
    same.sort(Comparator.comparingLong(JobStatusMessage::getStartTime).thenComparing(job -> job.getJobId().toString()));
    return same;
  }

  private boolean isSameJob(JsonNode other) {
    if (!identity.path("name").equals(other.path("name"))) {
      return false;
    }
    if (identity.path("destinations").isEmpty()) {
      return identity.path("version").equals(other.path("version"));
    }
    for (JsonNode own : identity.path("destinations")) {
      for (JsonNode destination : other.path("destinations")) {
        if (own.equals(destination)) {
          return true;
        }
      }
    }
    return false;
  }

  private JsonNode identityOf(JobStatusMessage job) throws Exception {
    // Flink lacks a job's parameters while it initializes the job. It answers both requests from one cache.
    long deadline = System.currentTimeMillis() + INITIALIZATION_MILLIS;
    while (flink.getJobDetails(job.getJobId()).get().getJobStatus() == JobStatus.INITIALIZING) {
      if (System.currentTimeMillis() > deadline) {
        throw new IllegalStateException(
            "Flink is still initializing the job \"" + job.getJobName() + "\", which may be that of this jar; try again later");
      }
      Thread.sleep(POLL_MILLIS);
    }

    JobConfigInfo.ExecutionConfigInfo config = flink
        .sendRequest(JobConfigHeaders.getInstance(), parametersOf(job.getJobId()), EmptyRequestBody.getInstance())
        .get().getExecutionConfigInfo();
    String text = config == null ? null : config.getGlobalJobParameters().get("millraceIdentity");
    return text == null ? MissingNode.getInstance() : JSON.readTree(text);
  }

  /** Returns the path of a job's latest savepoint or checkpoint, or null. */
  private String lastStateOf(JobID job) throws Exception {
    CheckpointingStatistics.LatestCheckpoints latest;
    try {
      latest = flink
          .sendRequest(CheckpointingStatisticsHeaders.getInstance(), parametersOf(job), EmptyRequestBody.getInstance())
          .get().getLatestCheckpoints();
    } catch (java.util.concurrent.ExecutionException e) {
      if (String.valueOf(e.getMessage()).contains("Checkpointing has not been enabled")) { // the job is bounded, or has never started
        return null;
      }
      throw e;
    }

    CheckpointStatistics.CompletedCheckpointStatistics checkpoint = latest.getCompletedCheckpointStatistics();
    CheckpointStatistics.CompletedCheckpointStatistics savepoint = latest.getSavepointStatistics();
    if (savepoint != null && (checkpoint == null || savepoint.getId() > checkpoint.getId())) {
      return savepoint.getExternalPath();
    }
    if (checkpoint != null) {
      return checkpoint.getExternalPath();
    }
    return latest.getRestoredCheckpointStatistics() == null ? null : latest.getRestoredCheckpointStatistics().getExternalPath();
  }

  private static JobMessageParameters parametersOf(JobID job) {
    JobMessageParameters parameters = new JobMessageParameters();
    parameters.jobPathParameter.resolve(job);
    return parameters;
  }
}
