package engine

import (
	"time"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// This file is the interface between a task and the first operator of its stage. The task calls the operator only
// through a Receiver, and never tests its type. The operator calls the task only through its [Op].

// A Receiver is the first operator of a stage whose input comes from an exchange.
//
// Its durable data must live in the state store or be rebuilt from it by Hooks.Restore; anything else is
// lost on restart. It must call [backend.Table.MarkDirty] before modifying a key's state.
type Receiver interface {
	// Receive processes a batch that a sender of the same spec made for port. The
	// batch may be reused afterwards.
	Receive(port int, batch any)
	// Advance raises the watermark of a port. If all ports share one, that is port 0.
	Advance(port int, watermark model.Timestamp)
	// AdvanceProcessingTime raises the processing time to now.
	AdvanceProcessingTime(now model.Timestamp)
	// NextProcessingTime returns the receiver's next processing-time wakeup, or MaxTimestamp if there is none.
	NextProcessingTime() model.Timestamp
	// NextWatermark returns the lowest watermark at which the receiver has work due, assuming no further input, or
	// MaxTimestamp if there is none before the end of time.
	NextWatermark() model.Timestamp
	// Hold returns a lower bound on the timestamps of future output for the input received so far, or MaxTimestamp
	// if there is none.
	Hold() model.Timestamp
	// Hooks returns the receiver's optional callbacks. The task calls it once, when it is built.
	Hooks() Hooks
}

// Hooks holds the optional parts of a [Receiver]. The zero value suits an operator without state.
type Hooks struct {
	// Restore rebuilds in-memory queues after the state has been loaded, given the times of the checkpoint.
	Restore func(watermark, now model.Timestamp)
	// Rescale follows Restore if the task has inherited key groups that had reached different watermarks.
	Rescale func(watermarkOf func(group int) model.Timestamp)
	// RewindClock sets the processing time to now, and shifts stored processing times back by the given duration.
	RewindClock func(now model.Timestamp, by time.Duration)
	// CheckpointWatermark returns the watermark to save, for an operator that may stay behind its input watermark.
	CheckpointWatermark func() model.Timestamp
	// EvictExcess evicts the state that exceeds the memory budget.
	EvictExcess func()

	// OutputKey returns the key for which output is being emitted, as a key table and an index into it. The table is nil
	// before the first output. The key determines the origin of the output (origin.go).
	OutputKey func() (keys backend.Keys, k backend.Entry)
	// MayPauseInBatch reports whether [Op.StopsBefore] and [Op.EmitParts] may pause the task in the next batch of a port.
	MayPauseInBatch func(port int) bool

	// PausedWatermark returns a lower bound on the timestamps of future output while the operator has paused in a watermark
	// advance. The task then forwards that bound.
	PausedWatermark func() model.Timestamp
	// Interrupt lets a barrier interrupt the firing of windows and timers.
	Interrupt *InterruptHooks
	// RestoresMidAdvance is set if the operator can continue from a checkpoint that has interrupted firing. RestoreProgress,
	// if set, then follows Restore, with the progress of each range of key groups.
	RestoresMidAdvance bool
	RestoreProgress    func(groups ...PartialWatermarkAdvance)

	// Loaded is called when a port has finished its initial load.
	Loaded func(port int)
	// Reloading is called when a port starts another initial load.
	Reloading func(port int)
	// IsLoading reports whether output of the initial load is still pending. It is called once all ports have loaded.
	IsLoading func() bool
	// HasWaitingElements reports whether the operator has received elements that it has not finished processing.
	HasWaitingElements func() bool

	// ReplayKey emits the retained rows of a key of ReplayTable. It reports whether they differ from those that the current
	// code computes from the key's state. If that code is not deterministic, it calls [Op.NoteVaryingResults] instead. Both
	// fields are required if [CanReplay] holds for the operator's output.
	ReplayKey   func(k backend.Entry) (outdated bool)
	ReplayTable *backend.Table
	// ReplayFormer is like ReplayKey, for a key of the store's [backend.FormerState].
	ReplayFormer func(e *backend.StoredEntry) error

	// DescribeDue sets the Window of a status, and may correct its Due time. It is for diagnostics, as is HoldCause.
	DescribeDue func(s TaskStatus) TaskStatus
	// HoldCause explains the result of [Receiver.Hold].
	HoldCause func() HoldCause
}

// InterruptHooks let a [Receiver] process elements before it has finished firing the windows and timers for a new
// watermark or processing time (partialadvance.go).
type InterruptHooks struct {
	// Progress returns the progress of the watermark advance, and whether the receiver can accept elements at this point.
	Progress func() (m PartialWatermarkAdvance, ok bool)
	// Suspend suspends firing so that the receiver can accept elements. m is the latest result of Progress.
	Suspend func(m PartialWatermarkAdvance)
	// Receive replaces [Receiver.Receive] while firing is suspended. It returns false, without having processed the batch,
	// if the task must pause first.
	Receive func(port int, batch any) (taken bool)
	// CanRaiseWatermark reports whether the suspended advance may switch to a higher watermark. If nil, it always may.
	CanRaiseWatermark func(from, to model.Timestamp) bool
}
