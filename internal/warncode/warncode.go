// Package warncode defines the data warnings of Millrace's own connectors and runners. Its test generates
// docs/reference/warning-codes.md.
//
// Invariant: a code never changes its name, and a healthy job reports none.
package warncode

import (
	"github.com/millrace/millrace/model/warning"
)

// Rows are lost.
var (
	FileRemoved = warning.Define("file-removed", warning.Lost,
		"A followed file was removed, truncated or forgotten before it was read to its end.",
		"Write the unread lines to a new file. Keep files until the job has read them.")
	FileTooOld = warning.Define("file-too-old", warning.Lost,
		"A new file is older than `Follow.Forget`, and is skipped.",
		"Update the file's modification time, or raise `Follow.Forget`.")
	FileSkipped = warning.Define("file-skipped", warning.Lost,
		"`ReadAll` has skipped a missing file because of `AllowNoFiles`, or a failed file whose `files.FailedFiles` has no consumer.",
		"Restore or repair the file, and send its name again. Keep files until the job has read them.")
	MessagesRemoved = warning.Define("messages-removed", warning.Lost,
		"A broker removed messages before the job read them.",
		"Send the messages again, and raise the retention of the topic or stream.")
	SessionLost = warning.Define("session-lost", warning.Lost,
		"An MQTT broker no longer has the job's session, so the messages since the last connection are missing.",
		"Send the messages again. Keep the client ID, and make the broker store sessions for longer than the job may be down.")
	RowSkipped = warning.Define("row-skipped", warning.Lost,
		"A table with `on_error = 'skip'` has skipped an invalid message or row.",
		"Correct the producer or the table's columns, and send the row again.")
	CommitLost = warning.Define("commit-lost", warning.Lost,
		"A database has lost a commit that it had confirmed, as after a failover to an asynchronous replica.",
		"If the sink upserts, restore an earlier savepoint into a new state directory with `-restore`.")
	OutputLost = warning.Define("output-lost", warning.Lost,
		"A sink's prepared output was removed before its commit, and the job is allowed to continue without it.",
		"Restore an earlier savepoint to write the output again.")
)

// Rows are changed.
var (
	ValueChanged = warning.Define("value-changed", warning.Changed,
		"The type of a column cannot hold a value, which is rounded, truncated or replaced.",
		"Use the type that the log line advises, or convert the value in the pipeline.")
	ValueMissing = warning.Define("value-missing", warning.Changed,
		"The input lacks a field or column, so its value is NULL, zero or a placeholder.",
		"Correct the name, declare the field as optional, or make the producer send it.")
	LineSplit = warning.Define("line-split", warning.Changed,
		"A writer has continued the last line of a followed file that `Follow.AssumeComplete` declared complete.",
		"If the writer pauses within lines, do not set `Follow.AssumeComplete`, or `assume_complete` in SQL.")
)

// Rows are held back.
var (
	FileSuspended = warning.Define("file-suspended", warning.HeldBack,
		"A followed file has invalid content, so its remaining lines are not read and hold the watermark.",
		"Repair the file; reading resumes after the lines already read. `csvio.BadRows` collects invalid CSV rows instead.")
	FileInaccessible = warning.Define("file-inaccessible", warning.HeldBack,
		"A followed file or directory cannot be opened, and holds the watermark.",
		"Correct its permissions. It is read when it becomes accessible.")
	LineUnterminated = warning.Define("line-unterminated", warning.HeldBack,
		"The last record of a followed file may be incomplete, so it is not read. Windows and joins that need the source wait for it.",
		"Append a line break to the file. If files are complete when they appear, set `Follow.AssumeComplete`, or `assume_complete` in SQL.")
	EventTimeAhead = warning.Define("event-time-ahead", warning.HeldBack,
		"An event time is further ahead of the clock than `MaxAhead`. Its row is kept, but its window closes only at that time.",
		"Correct the producer, or divert such rows with `transforms.SplitAhead`. If the times are right, raise `MaxAhead` or `max_ahead`.")
)

// Rows may be lost, repeated or misread.
var (
	FileRewritten = warning.Define("file-rewritten", warning.AtRisk,
		"Another program truncated, removed or rewrote a followed file, so lines may be lost. With `Follow.Reread` or `Follow.Forget`, lines may be repeated.",
		"Only append to followed files, rotate them by renaming, and keep them for longer than the job may be down.")
	FilesMisselected = warning.Define("files-misselected", warning.AtRisk,
		"A pattern may miss objects, or match a copy of a file, or files that a table format has deleted.",
		"Follow the log line, which names the pattern or the file.")
	InputMisread = warning.Define("input-misread", warning.AtRisk,
		"The input is ambiguous, or does not fit the declared format, so values may be wrong.",
		"Set the option that the log line names, to correct or confirm the interpretation.")
	ChangesAmbiguous = warning.Define("changes-ambiguous", warning.AtRisk,
		"The keys of change events do not identify their rows, so a table may keep or lose a row.",
		"Give each event the row's primary key as its record key, with one schema.")
	ChangesMissed = warning.Define("changes-missed", warning.AtRisk,
		"A PostgreSQL table or publication has changed in a way that replication may not show.",
		"If the condition in the log line applies, read the table again.")
	MessagesAtRisk = warning.Define("messages-at-risk", warning.AtRisk,
		"A broker may drop messages before they are read, without reporting it.",
		"Change the limit or setting of the broker that the log line names.")
	MessageIDMissing = warning.Define("message-id-missing", warning.AtRisk,
		"A message has no ID, so its redelivery would be processed again.",
		"Make the sender set an ID, or correct the option that extracts it.")
	OutputColumnsChanged = warning.Define("output-columns-changed", warning.AtRisk,
		"The columns of a file sink differ from those of its earlier files, so readers may misread them.",
		"Write to another path.")
	OutputRepeated = warning.Define("output-repeated", warning.AtRisk,
		"The latest checkpoint is missing or corrupt, and `-allow-repeated-output` lets the sinks commit the results since an earlier one again.",
		"Remove the duplicates from destinations that append, and check the disk of the state directory.")
	OutputUnconfirmed = warning.Define("output-unconfirmed", warning.AtRisk,
		"A sink's prepared output is missing when its commit is repeated, and is assumed to have been committed and consumed.",
		"Check that the readers have received the output. Otherwise restore an earlier savepoint to write it again.")
	PartitionUnmarked = warning.Define("partition-unmarked", warning.AtRisk,
		"Files of a partition are missing, so the partition gets no marker, and its readers may wait for one.",
		"Check the partition's files, and create the marker if they are complete.")
	HistoryUnverified = warning.Define("history-unverified", warning.AtRisk,
		"A PostgreSQL server has restarted, and its slot cannot confirm that the server still has the rows that were read.",
		"Nothing after an ordinary restart. After a restore from a backup, read the table again.")
	InboxRestored = warning.Define("inbox-restored", warning.AtRisk,
		"An inbox was restored from a checkpoint, and lacks any messages that were acknowledged after it.",
		"Nothing if the job stopped with that checkpoint. Otherwise make the senders repeat their later messages.")
	EventTimeImplausible = warning.Define("event-time-implausible", warning.AtRisk,
		"Event times look like Unix times in the wrong unit, so rows may be in the wrong windows or dropped as late.",
		"Correct the conversion of the source or transform that the log line names.")
	SilenceUnreported = warning.Define("silence-unreported", warning.AtRisk,
		"The input of `DetectSilence` ended before the watermark passed the limit of silent keys, which have no alert.",
		"Nothing after a drain. Otherwise give the source a small out-of-orderness bound.")
)
