package pgio

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file has the types that Go compiles for each row type. They forward to a field, because embedding it would add a
// function for each of its many unexported methods.

// A cdcSource is the source of a table with its own slot.
type cdcSource[T any] struct {
	capture   *capture
	hashGoKey func(T) uint32 // nil if there is no key function
}

// External implements [source.External].
func (*cdcSource[T]) External() {}

func (s *cdcSource[T]) Bounded() bool           { return s.capture.Bounded() }
func (s *cdcSource[T]) Validate() error         { return s.capture.Validate() }
func (s *cdcSource[T]) Describe() string        { return s.capture.Describe() }
func (s *cdcSource[T]) Replayable() bool        { return s.capture.Replayable() }
func (s *cdcSource[T]) ReadSideEffects() string { return s.capture.ReadSideEffects() }
func (s *cdcSource[T]) Acknowledges() bool      { return s.capture.Acknowledges() }

// RereadsNewFields implements sourcegroup.Rereading.
func (s *cdcSource[T]) RereadsNewFields() bool { return s.capture.storesRows }

func (s *cdcSource[T]) Endpoint() outage.Endpoint { return s.capture.Endpoint() }

func (s *cdcSource[T]) Acknowledge(ctx context.Context, left []source.Split) error {
	return s.capture.Acknowledge(ctx, left)
}

func (s *cdcSource[T]) Splits(ctx context.Context, _ int) ([]source.Split, error) {
	return s.capture.createSplit(ctx, s.hashGoKey != nil)
}

func (s *cdcSource[T]) Open(ctx context.Context, split source.Split) (source.Reader[Change[T]], error) {
	untyped, err := s.capture.openSplit(ctx, split)
	if err != nil {
		return nil, err
	}
	r := &typedReader[T]{untyped: untyped}
	if untyped.pos.HashesGoKeys {
		r.hashGoKey = s.hashGoKey
	}
	return r, nil
}

// A typedReader converts the changes of a reader to the row type.
type typedReader[T any] struct {
	untyped   *reader
	hashGoKey func(T) uint32 // nil unless position.HashesGoKeys
	element   Change[T]
}

func (r *typedReader[T]) Read(ctx context.Context, limit int, emit func(*Change[T], model.Timestamp)) (source.Status, error) {
	return r.untyped.readChanges(ctx, limit, func(c *changeWithPosition) {
		e := &r.element
		*e = Change[T]{Op: c.Op, Missing: c.Missing, LSN: c.LSN, KeyHash: c.KeyHash}
		if c.Row != nil {
			e.Row = moveRow[T](c.Row)
		}
		if c.oldRow != nil {
			e.Before = new(moveRow[T](c.oldRow))
		}
		if r.hashGoKey != nil && !c.Op.appliesToAllRows() {
			e.KeyHash = r.hashGoKey(e.Row)
		}
		emit(e, c.timestamp)
	})
}

// moveRow returns a decoded row and zeroes the original, whose chunk would otherwise retain large values.
func moveRow[T any](decoded any) T {
	original := decoded.(*T)
	row := *original
	*original = *new(T)
	return row
}

func (r *typedReader[T]) WakeBy(wake func())                    { r.untyped.WakeBy(wake) }
func (r *typedReader[T]) Position() source.Split                { return r.untyped.Position() }
func (r *typedReader[T]) Watermark() model.Timestamp            { return r.untyped.Watermark() }
func (r *typedReader[T]) Progress() source.Progress             { return r.untyped.Progress() }
func (r *typedReader[T]) MarkBacklog(ctx context.Context) error { return r.untyped.MarkBacklog(ctx) }
func (r *typedReader[T]) BacklogRead() bool                     { return r.untyped.BacklogRead() }
func (r *typedReader[T]) CaughtUp() (time.Duration, bool)       { return r.untyped.CaughtUp() }
func (r *typedReader[T]) MayLackRows() bool                     { return r.untyped.MayLackRows() }
func (r *typedReader[T]) Close() error                          { return r.untyped.Close() }
