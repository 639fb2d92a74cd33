package main

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// totals summarize the net result of a job: a retraction subtracts what its row has added.
type totals struct {
	Rows     int64
	Checksum uint64
	// NextChange has the lowest number of a change that may still be added, by shard. It makes commits idempotent.
	NextChange map[int]uint64
}

// A change is the difference that one shard makes to the totals between two checkpoints.
type change struct {
	Number   uint64
	Rows     int64
	Checksum uint64
}

// A totalsFile is the path of the committed totals.
type totalsFile string

func (f totalsFile) read() (totals, error) {
	t := totals{NextChange: map[int]uint64{}}
	data, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	} else if err != nil {
		return t, err
	}
	err = json.Unmarshal(data, &t)
	return t, err
}

// write replaces the file atomically. The file survives a kill, but not necessarily a power failure.
func (f totalsFile) write(t totals) error {
	data, err := json.Marshal(t)
	if err != nil {
		return err
	}
	temporary := string(f) + ".new"
	if err := os.WriteFile(temporary, data, 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, string(f))
}

// A totalsSink adds each row to the totals exactly once. It needs no keyed state, which would be measured with the job's.
type totalsSink[T any] struct {
	file totalsFile
	hash func(*T) uint64
}

func writeTotals[T any](b *benchmark, rows model.PCollection[T], hash func(*T) uint64) {
	transforms.Write(rows, totalsSink[T]{file: b.totals, hash: hash})
}

func (totalsSink[T]) String() string                                  { return "totals" }
func (totalsSink[T]) Changelog() (sink.Changelog, string)             { return sink.Retractions, "" }
func (totalsSink[T]) Abort(context.Context, []sink.Committable) error { return nil }

func (s totalsSink[T]) Open(_ context.Context, shard sink.Shard) (sink.Writer[T], error) {
	return &totalsWriter[T]{hash: s.hash, pending: change{Number: shard.FirstPrepare}}, nil
}

func (s totalsSink[T]) Commit(_ context.Context, prepared []sink.Committable) error {
	t, err := s.file.read()
	if err != nil {
		return err
	}
	for _, p := range prepared {
		var c change
		if err := json.Unmarshal(p.Data, &c); err != nil {
			return err
		}
		if c.Number >= t.NextChange[p.Shard.Index] {
			t.Rows += c.Rows
			t.Checksum += c.Checksum
			t.NextChange[p.Shard.Index] = c.Number + 1
		}
	}
	return s.file.write(t)
}

type totalsWriter[T any] struct {
	hash    func(*T) uint64
	pending change
}

func (w *totalsWriter[T]) Write(_ context.Context, row *T, m *model.Meta) error {
	sign := int64(1)
	if m.Pane.Retraction {
		sign = -1
	}
	w.pending.Rows += sign
	w.pending.Checksum += uint64(sign) * w.hash(row)
	return nil
}

func (w *totalsWriter[T]) Prepare(context.Context) ([]byte, error) {
	prepared := w.pending
	if prepared.Rows == 0 && prepared.Checksum == 0 {
		return nil, nil
	}
	w.pending = change{Number: prepared.Number + 1}
	return json.Marshal(prepared)
}

func (w *totalsWriter[T]) Close() error { return nil }
