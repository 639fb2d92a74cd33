package runners

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/util/plural"
)

// A CheckpointReport holds the checkpoint statistics of a job.
type CheckpointReport struct {
	// Taken is the number of durable checkpoints.
	Taken int64 `json:"taken"`
	// Failed counts failed checkpoints, and InARow the consecutive failures since the last success. LastFailure is
	// the most recent error.
	Failed      int64  `json:"failed"`
	InARow      int64  `json:"inARow"`
	LastFailure string `json:"lastFailure,omitempty"`
	// Last is the duration of the last checkpoint, from its barrier to the sink commits.
	Last time.Duration `json:"lastNanos"`
	// LongestPause is the longest uninterrupted time that a task spent on a checkpoint, preparing sinks, flushing
	// operators and saving state. It excludes the time spent saving state on demand, when an element modifies that state.
	LongestPause time.Duration `json:"longestPauseNanos"`
	// LongestAlignment is the longest barrier alignment: the time from when a task receives its first barrier until the
	// barrier has arrived on all its inputs. Inputs on which the barrier has arrived are blocked meanwhile.
	LongestAlignment time.Duration `json:"longestAlignmentNanos"`
	// Bytes is the size of the newest checkpoint.
	Bytes int64 `json:"bytes"`
	// Newest and At are the number and time of the newest checkpoint. Every is the checkpoint interval.
	Newest uint64        `json:"newest"`
	At     time.Time     `json:"at,omitzero"`
	Every  time.Duration `json:"everyNanos"`
	// UnderWay is the start time of the checkpoint in progress, or zero. WaitsFor describes what it is waiting for.
	UnderWay time.Time `json:"underWay,omitzero"`
	WaitsFor string    `json:"waitsFor,omitempty"`
	// Paging describes the state that is spilled to disk.
	Paging PagingReport `json:"paging"`
	// Shipping describes the uploads to checkpoint storage.
	Shipping ShippingReport `json:"shipping"`
}

// A PagingReport holds statistics on state spilling, summed over all tasks.
type PagingReport struct {
	// Evicted and Loaded count the state entries (one per key and window) that were spilled to disk and read back.
	Evicted int64 `json:"evicted"`
	Loaded  int64 `json:"loaded"`
	// Budget is the memory limit for state, in bytes. Resident is the estimated current usage, and Most its peak.
	Budget   int64 `json:"budget"`
	Resident int64 `json:"resident"`
	Most     int64 `json:"most"`
	// Over counts how often a task exceeded its share of Budget by 50%. The task then blocks until a checkpoint is
	// durable, which allows the task to evict state.
	Over int64 `json:"over"`
	// Compressed counts the state entries that were compressed to keep them in memory.
	Compressed int64 `json:"compressed"`
}

// A ShippingReport describes the progress of uploads to checkpoint storage.
type ShippingReport struct {
	// To is the storage location, or "" if uploads are disabled.
	To string `json:"to,omitempty"`
	// Checkpoint is the number of the newest uploaded checkpoint, or 0. Lag is how much older that checkpoint is than the
	// newest local one. It measures the checkpointed progress that would be lost if the machine were lost.
	Checkpoint uint64        `json:"checkpoint"`
	Lag        time.Duration `json:"lagNanos"`
	// Failed counts failed uploads, and InARow those since the last success. LastFailure is the most recent error.
	Failed      int64  `json:"failed"`
	InARow      int64  `json:"inARow"`
	LastFailure string `json:"lastFailure,omitempty"`
	// Ended reports that LastFailure is permanent and uploads have stopped.
	Ended bool `json:"ended"`
}

func (r ShippingReport) String() string {
	s := "no checkpoint uploaded yet"
	if r.Checkpoint > 0 {
		s = fmt.Sprintf("checkpoint %d uploaded, %v behind", r.Checkpoint, r.Lag.Round(time.Millisecond))
	}
	if r.InARow > 0 {
		s += fmt.Sprintf("; upload failed %s: %s", plural.Format(r.InARow, "time"), r.LastFailure)
	}
	return s
}
