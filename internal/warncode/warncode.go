// Package warncode defines the data warnings of Millrace's own connectors and runners. Its test generates
// docs/reference/warning-codes.md.
//
// A warning is only for rows that wait, a loss that the user has requested with an option, or an event outside the job whose
// harm stopping cannot limit. Any other wrong result is an error.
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
	OutputLost = warning.Define("output-lost", warning.Lost,
		"A sink's prepared output was removed before its commit, and the job is allowed to continue without it.",
		"Restore an earlier savepoint to write the output again.")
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
	LineSplit = warning.Define("line-split", warning.AtRisk,
		"A writer has continued the last line of a followed file that `Follow.AssumeComplete` declared complete.",
		"If the writer pauses within lines, do not set `Follow.AssumeComplete`, or `assume_complete` in SQL.")
	ChangesAmbiguous = warning.Define("changes-ambiguous", warning.AtRisk,
		"Change events show that earlier ones are repeated or missing, as after a `TRUNCATE`, so a table may keep or lose a row.",
		"Follow the log line. If every change of the source has an event, set `assume_complete_events`.")
	MessagesAtRisk = warning.Define("messages-at-risk", warning.AtRisk,
		"A broker may drop messages before they are read, without reporting it.",
		"Change the limit or setting of the broker that the log line names.")
	OutputRepeated = warning.Define("output-repeated", warning.AtRisk,
		"The latest checkpoint is missing or corrupt, and `-allow-repeated-output` lets the sinks commit the results since an earlier one again.",
		"Remove the duplicates from destinations that append, and check the disk of the state directory.")
	OutputUnconfirmed = warning.Define("output-unconfirmed", warning.AtRisk,
		"A sink's prepared output is missing when its commit is repeated, and is assumed to have been committed and consumed.",
		"Check that the readers have received the output. Otherwise restore an earlier savepoint to write it again.")
	PartitionUnmarked = warning.Define("partition-unmarked", warning.AtRisk,
		"Files of a partition are missing, so the partition gets no marker, and its readers may wait for one.",
		"Check the partition's files, and create the marker if they are complete.")
	InboxRestored = warning.Define("inbox-restored", warning.AtRisk,
		"An inbox was restored from a checkpoint, and lacks any messages that were acknowledged after it.",
		"Nothing if the job stopped with that checkpoint. Otherwise make the senders repeat their later messages.")
	EventTimeImplausible = warning.Define("event-time-implausible", warning.AtRisk,
		"Event times look like Unix times in the wrong unit, so rows may be in the wrong windows or dropped as late.",
		"Correct the conversion of the source or transform that the log line names.")
)
