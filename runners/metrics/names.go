package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
)

// A metric is a name with its help text and its labels.
type metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

var allMetrics []metric

func defineCounter(name, help string, labels ...string) metric {
	return defineMetric(prometheus.CounterValue, name+"_total", help, labels)
}

func defineGauge(name, help string, labels ...string) metric {
	return defineMetric(prometheus.GaugeValue, name, help, labels)
}

// defineHistogram defines a histogram, which has no value type.
func defineHistogram(name, help string, labels ...string) metric {
	return defineMetric(0, name, help, labels)
}

func defineMetric(kind prometheus.ValueType, name, help string, labels []string) metric {
	m := metric{prometheus.NewDesc("millrace_"+name, help, labels, nil), kind}
	allMetrics = append(allMetrics, m)
	return m
}

// Metrics of all runners. The Kafka runner omits those for checkpoints and queues.
var (
	buildInfo   = defineGauge("build_info", "Always 1. The labels are the versions of Millrace and Go.", "version", "go_version")
	jobState    = defineGauge("run_state", "1 for the current state of the job.", "state")
	jobRestarts = defineCounter("restarts", "Restarts of the job after a failure.")

	sourceElements   = defineCounter("source_elements", "Elements read.", "source")
	sourceLag        = defineGauge("source_lag", "Unread input as of the last read: bytes for files, offsets for Kafka.", "source")
	sourceWatermark  = defineGauge("source_watermark_timestamp_seconds", "The lowest watermark of the source's splits.", "source")
	sourceIdleSplits = defineGauge("source_idle_splits", "Splits that have exceeded their idle timeout and do not hold back the watermark.", "source")

	aggregationElements        = defineCounter("grouping_elements", "Elements by timeliness: on time, late, or dropped as too late.", "grouping", "came")
	aggregationPanes           = defineCounter("grouping_panes", "Panes emitted.", "grouping")
	elementsAwaitingSideInputs = defineGauge("grouping_waiting_elements", "Elements that wait for side inputs.", "grouping")
	aggregationWatermark       = defineGauge("grouping_watermark_timestamp_seconds", "The watermark: windows that end before it have fired.", "grouping")

	unmatchedRetractions = defineCounter("unmatched_retractions", "Retractions that equal no element in the state of the transform.", "transform")
	failingRows          = defineGauge("failing_rows", "Rows of an updating input that the results lack, because an SQL expression fails on them.", "transform")
	windowlessElements   = defineCounter("windowless_elements", "Elements dropped because they have no window.", "transform")
	droppedElementsTotal = defineGauge("dropped_elements", "Elements dropped since the first start of the job. The total is saved with the state.", "transform", "reason")
	sinkElements         = defineCounter("sink_elements", "Elements written to the sink.", "sink")

	dataWarnings      = defineCounter("data_warnings", "Reports that rows are lost, changed or held back.", "code", "effect")
	dataWarningActive = defineGauge("data_warning_active", "1 while the status page shows the data warning.", "code", "effect")
	dataWarningTime   = defineGauge("data_warning_last_timestamp_seconds", "When the data warning was last seen. The time of a loss is saved with the state.", "code", "effect")

	userCounter   = defineCounter("user_events", "A counter that the pipeline declares.", "name")
	userGauge     = defineGauge("user_value", "A gauge that the pipeline declares.", "name")
	userHistogram = defineHistogram("user_distribution", "A histogram that the pipeline declares.", "name")

	stageBusySeconds    = defineCounter("stage_busy_seconds", "Total working time of the stage's tasks.", "stage")
	stageQueuedElements = defineGauge("stage_queued_elements", "Elements queued for the stage.", "stage")
	stageTasks          = defineGauge("stage_tasks", "Unfinished tasks of the stage.", "stage")
	stageBlockedTasks   = defineGauge("stage_blocked_tasks", "Tasks that are backpressured, or paused for side inputs.", "stage")

	checkpointsTaken              = defineCounter("checkpoints_taken", "Checkpoints completed.")
	checkpointsFailed             = defineCounter("checkpoints_failed", "Checkpoints that failed.")
	consecutiveCheckpointFailures = defineGauge("checkpoint_failures_in_a_row", "Checkpoint failures since the last success.")
	checkpointDuration            = defineGauge("checkpoint_duration_seconds", "Duration of the last checkpoint.")
	checkpointLongestPause        = defineGauge("checkpoint_longest_pause_seconds", "Longest time that a checkpoint blocked a task in one scheduling step.")
	checkpointBytes               = defineGauge("checkpoint_size_bytes", "Size of the newest checkpoint.")

	uploadLag                 = defineGauge("shipping_lag_seconds", "How much older the newest uploaded checkpoint is than the newest local one.")
	consecutiveUploadFailures = defineGauge("shipping_failures_in_a_row", "Checkpoint upload failures since the last success.")
)

// Metrics of the direct runner. The Kafka runner omits those for checkpoints, commits and spilling.
var (
	diagnosticCount     = defineGauge("findings", "Current diagnostics by kind and severity. The status page and the report have the details.", "kind", "severity")
	jobCatchingUp       = defineGauge("run_catching_up", "1 until the job has processed the input that existed when it started or restarted.")
	quarantinedElements = defineCounter("set_aside_elements", "Elements quarantined because user code fails on them.")
	commitLatency       = defineHistogram("commit_latency_seconds", "Time from reading an element to the commit of its effect, without the wait for the end of its window.")

	sourceSilentSplits        = defineGauge("source_silent_splits", "Splits without recent elements that hold back the watermark.", "source")
	sourceSplitsWithoutSeries = defineGauge("source_unlisted_splits", "Active splits without their own series, because the source exceeds the series limit.", "source")

	splitWatermark       = defineGauge("split_watermark_timestamp_seconds", "The watermark of the split.", "source", "split")
	splitLag             = defineGauge("split_lag", "Unread input as of the last read: bytes for files, offsets for Kafka.", "source", "split")
	splitIdle            = defineGauge("split_idle", "1 if the split has exceeded its idle timeout and does not hold back the watermark.", "source", "split")
	splitSilent          = defineGauge("split_silent", "1 if the split has no recent elements and holds back the watermark.", "source", "split")
	splitLastElementTime = defineGauge("split_last_element_timestamp_seconds", "When the split's last element was read, or else when the split was assigned.", "source", "split")

	sinkLastCommitTime     = defineGauge("sink_last_commit_timestamp_seconds", "When the sink last finished committing a checkpoint.", "sink")
	sinkCommittedWatermark = defineGauge("sink_complete_timestamp_seconds", "Event time up to which the sink's committed output is complete.", "sink")
	sinkPendingCommitAge   = defineGauge("sink_committing_seconds", "Age of the commit in progress, or 0.", "sink")

	stageMaxTaskUtilization = defineGauge("stage_busiest_ratio", "Utilization of the stage's busiest task over the last ten seconds.", "stage")
	stageStateBytes         = defineGauge("stage_state_bytes", "Estimated size of the stage's state in the newest checkpoint.", "stage")
	stagePendingAsyncCalls  = defineGauge("stage_waiting_calls", "Service calls in progress or queued.", "stage")
	stageOldestCallAge      = defineGauge("stage_oldest_call_seconds", "How long the stage's oldest pending call has been the oldest, or 0.", "stage")

	spillBudget            = defineGauge("paging_budget_bytes", "Memory budget for spillable state: -state-memory minus the cache.")
	spillResidentBytes     = defineGauge("paging_resident_bytes", "Estimated memory used by spillable state.")
	spillPeakResidentBytes = defineGauge("paging_most_resident_bytes", "Peak memory used by spillable state.")
	spillEvictedKeys       = defineCounter("paging_evicted_keys", "Keys spilled to disk. A key counts once per eviction and window.")
	spillLoadedKeys        = defineCounter("paging_loaded_keys", "Keys read back from disk.")
	spillCompressedKeys    = defineCounter("paging_compressed_keys", "Keys compressed to keep them in memory.")
	spillMemoryStalls      = defineCounter("paging_waits", "Times that a task exceeded its memory budget by half and blocked until a checkpoint was durable.")

	tableRows = defineGauge("table_rows", "Rows of a queryable table.", "table")

	lastCheckpointTime = defineGauge("checkpoint_timestamp_seconds", "When the newest checkpoint was taken.")
	checkpointInterval = defineGauge("checkpoint_interval_seconds", "Configured checkpoint interval.")
)

// Metrics of the Kafka runner only.
var (
	appKeyGroups        = defineGauge("app_key_groups", "Total key groups of the application.", "app_name")
	workerKeyGroups     = defineGauge("member_key_groups", "Key groups that this worker owns; 0 for a spare.")
	workerWaitingToJoin = defineGauge("member_waiting", "1 while the worker cannot join until other workers leave: for an upgrade, or to save, restore or drain the application.")
	workerSourcesPaused = defineGauge("member_sources_paused", "1 while the worker's sources are paused for a lagging key group.")

	workerTransactions  = defineCounter("member_steps", "Transactions committed since the worker last joined.")
	transactionDuration = defineGauge("member_last_step_duration_seconds", "Duration of the last transaction.")
	lastTransactionTime = defineGauge("member_last_step_timestamp_seconds", "When the last transaction was committed. An idle worker commits none.")

	backlog                    = defineGauge("backlog", "Unread input (offsets for Kafka, bytes for files) plus unprocessed shuffled elements. The sum is the application's backlog.", "key_group")
	keyGroupLag                = defineGauge("key_group_lag_seconds", "Age of the key group's oldest unprocessed record, or 0.", "key_group")
	keyGroupChangelogBytes     = defineGauge("key_group_log_bytes", "Changelog bytes that the next owner of the key group must replay.", "key_group")
	keyGroupRestoring          = defineGauge("key_group_restoring", "1 while the key group's changelog is being replayed.", "key_group")
	keyGroupRemoteRestoreBytes = defineGauge("key_group_restored_bytes", "Changelog bytes that this worker has restored over the network.", "key_group")
	keyGroupLocalRestoreBytes  = defineGauge("key_group_local_bytes", "Changelog bytes that this worker has restored from the local disk.", "key_group")

	workerStandbys  = defineGauge("member_standbys", "Key groups for which this worker keeps a standby replica.")
	standbyCaughtUp = defineGauge("standby_current", "1 once the standby replica has reached the end of the changelog.", "key_group")
	standbyLag      = defineGauge("standby_behind_records", "Lag of the standby replica in records, as of the last read.", "key_group")

	stageTransitTime = defineGauge("stage_wait_seconds", "Transit time of the stage's latest records, in the slowest key group.", "stage")
)
