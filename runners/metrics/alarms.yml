# Alerts for Millrace jobs. List this file under rule_files in prometheus.yml. See docs/operations/monitoring.md.
# The thresholds suit an unbounded job with a checkpoint every ten seconds.
groups:
  - name: millrace
    rules:
      # A target counts if it has served Millrace metrics in the last day, or if its job label begins with millrace.
      - alert: MillraceDown
        expr: up{job=~"millrace.*"} == 0 or up == 0 and on (job, instance) last_over_time(millrace_restarts_total[1d])
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The process is down
          description: Find out why it has exited. Its next start resumes from the last checkpoint.

      - alert: MillraceRunFailed
        expr: millrace_run_state{state="failed"} == 1
        labels:
          severity: critical
        annotations:
          summary: The job has failed permanently, but its process is still running
          description: Job.Wait returns the error. Fix the cause and restart the job.

      - alert: MillraceRunKeepsFailing
        expr: increase(millrace_restarts_total[1h]) > 2
        labels:
          severity: critical
        annotations:
          summary: The job keeps failing
          description: The log and the report have the error, with the line of your code.

      - alert: MillraceSomethingIsWrong
        expr: millrace_findings{severity="wrong"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Results are blocked or lost
          description: The diagnostic is {{ $labels.kind }}. The status page and the report give the cause and the remedy.

      - alert: MillraceServerUnavailable
        expr: millrace_findings{kind="server-unavailable"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A source or destination is unavailable
          description: The job waits, and continues by itself. The status page names the connector, the error and the duration.

      - alert: MillraceCheckpointsFail
        expr: millrace_checkpoint_failures_in_a_row > 0
        labels:
          severity: warning
        annotations:
          summary: Checkpoints fail
          description: Results wait for the next successful one. The log has the error. Check the disk and the sinks.

      # The second condition excludes a job without a state directory, and one that has just started.
      - alert: MillraceNoCheckpoint
        expr: increase(millrace_checkpoints_taken_total[5m]) == 0 and millrace_checkpoint_interval_seconds offset 5m
        labels:
          severity: critical
        annotations:
          summary: No checkpoint has succeeded for five minutes
          description: Nothing is committed meanwhile. The log shows what the checkpoint waits for, or why it fails.

      - alert: MillraceCommitHangs
        expr: millrace_sink_committing_seconds > 60
        labels:
          severity: critical
        annotations:
          summary: A commit has hung for a minute
          description: Check the system that {{ $labels.sink }} writes to.

      - alert: MillraceCommitsAreLate
        expr: histogram_quantile(0.99, rate(millrace_commit_latency_seconds_bucket[5m])) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: One element in a hundred waits over a minute for its commit
          description: Checkpoints take long, or are far apart. Check the sinks, the disk and the busiest stage.

      - alert: MillraceWatermarkBehind
        expr: time() - millrace_grouping_watermark_timestamp_seconds > 600
        labels:
          severity: warning
        annotations:
          summary: A watermark is ten minutes behind
          description: The windows of {{ $labels.grouping }} wait. The status page and the report show what holds them back.

      - alert: MillraceSplitSilent
        expr: millrace_split_silent == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A split is silent, and holds the watermark back
          description: Check the producers of {{ $labels.split }} of {{ $labels.source }}. If such silence is normal, give the watermarks IdleAfter.

      # Lag fluctuates. It counts as growing if its lowest value now is above its highest of some minutes ago.
      - alert: MillraceLagGrows
        expr: min_over_time(millrace_source_lag[2m]) > max_over_time(millrace_source_lag[2m] offset 3m)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The input grows faster than it is read
          description: The job falls behind {{ $labels.source }}. Check the busiest stage, or raise -parallelism.

      # The second condition excludes a job that has just started, and reads its keys for the first time.
      - alert: MillraceStateDoesNotFit
        expr: rate(millrace_paging_loaded_keys_total[5m]) > 0.5 * sum without (source) (rate(millrace_source_elements_total[5m])) and rate(millrace_paging_evicted_keys_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The state does not fit into memory
          description: A key is read back from the disk for every second element, or more often. Raise -state-memory, if the machine has more.

      - alert: MillraceElementsDropped
        expr: rate(millrace_grouping_elements_total{came="dropped"}[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Elements arrive too late, and are dropped
          description: Let the watermark wait longer, or give the windows of {{ $labels.grouping }} more Lateness.

      # The counter would miss an element that is quarantined before the first scrape.
      - alert: MillraceElementSetAside
        expr: millrace_findings{kind="set-aside"} > 0
        labels:
          severity: warning
        annotations:
          summary: An element was quarantined in the last hour
          description: It is missing from the results. Inspect it in the directory of -quarantine-dir, fix the code, and send it again.

      - alert: MillraceDataWarning
        expr: millrace_data_warning_active == 1
        labels:
          severity: warning
        annotations:
          summary: Rows are lost, changed or held back
          description: The code is {{ $labels.code }}, and its effect is {{ $labels.effect }}. The status page gives the cause and the remedy.
