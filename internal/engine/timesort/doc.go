// Package timesort sorts the input of a task by event time, for OrderByTime, JoinAsOf and SQL's OVER on a stream.
//
// Most records wait only briefly for the watermark, so a list, timer or window for each would be wasted. A sorter keeps
// them in one queue in memory instead, and emits them from there. It stands in front of the transform's keyed operator,
// called the backing operator, which would give the same results alone. That operator gets:
//
//   - the records that still wait at a checkpoint, or when the queue is full. It stores, spills, rescales and migrates them.
//   - late records, which it emits, drops and counts.
//   - the lookups of a temporal join, when they are due. It joins them with the versions that it stores.
//
// SQL's OVER has a further stage before the sorter; see intake.go.
//
// Invariant: the queue is empty at each checkpoint. Of the records with the same timestamp and window, those in the backing
// operator arrived before those in the queue.
package timesort
