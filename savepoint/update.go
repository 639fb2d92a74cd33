package savepoint

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/model/coder"
)

// UpdateAccumulators creates a savepoint in which each non-empty accumulator of an aggregation is replaced by the result
// of update. Windows, triggers, pane counts and retractions are preserved, so returning each Value unchanged does not
// change the job's results. A changed accumulator reaches downstream transforms with its window's next pane.
//
// Target.From is required. A must have the fields of the saved accumulator, and merge is as for [ReadAccumulators].
// UpdateAccumulators holds one key in memory at a time, and keeps a copy of Target.From beside Target.Dir until it returns.
func UpdateAccumulators[K comparable, A any](ctx context.Context, to Target, merge func(older, newer A) A, update func(Accumulator[K, A]) (A, error)) (err error) {
	if to.Dir == "" || merge == nil || update == nil {
		return errors.New("savepoint.UpdateAccumulators needs a Target.Dir, a merge function and an update function")
	}
	src := newEntrySource(to.From, to.Transform, reflect.TypeFor[K](), "UpdateAccumulators", inspect.PendingState, inspect.ClosedState, inspect.WindowsState)
	if _, err := to.watermark(); src.err != nil || err != nil {
		return cmp.Or(src.err, err)
	}
	decoders, err := accumulatorDecoders(src.states, reflect.TypeFor[A]())
	if err != nil {
		return err
	}
	values, _ := coder.For[A]() // accumulatorDecoders has checked the type
	return to.rewriteAccumulators(ctx, src.states, func(state int, key []byte, w *inspect.Window) (before, after []byte, err error) {
		acc := Accumulator[K, A]{Window: w.Bounds, Panes: w.Panes}
		if err := cmp.Or(checkNoTrailingBytes(src.keyCoder.Decode(key, &acc.Key)), acc.decodeValue(w.Values, decoders[state], merge)); err != nil {
			return nil, nil, err
		}
		if before, err = values.Append(nil, &acc.Value); err != nil {
			return nil, nil, err
		}
		if acc.Value, err = update(acc); err != nil {
			return nil, nil, fmt.Errorf("key %v: %w", acc.Key, err)
		}
		if after, err = values.Append(nil, &acc.Value); err != nil {
			return nil, nil, err
		}
		// The bytes are stored under the saved schema, so they must have the same meaning under that schema.
		var stored A
		latest := decoders[state][len(decoders[state])-1]
		err = checkNoTrailingBytes(latest.Decode(after, &stored))
		if again, _ := values.Append(nil, &stored); err != nil || len(latest.Changes()) > 0 || !bytes.Equal(again, after) {
			return nil, nil, fmt.Errorf("%T does not have the fields of the saved accumulator, in the same order; use the job's accumulator type", stored)
		}
		return before, after, nil
	})
}

// An accumulatorUpdate returns the encodings of a window's accumulator before and after the user's update.
type accumulatorUpdate func(state int, key []byte, w *inspect.Window) (before, after []byte, err error)

// rewriteAccumulators creates the savepoint t.Dir with updated copies of the states. The job rebuilds their indexes.
func (t Target) rewriteAccumulators(ctx context.Context, states []*inspect.State, update accumulatorUpdate) (err error) {
	work, err := t.createWorkDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	m := t.newManifest()
	return t.createSavepoint(m, filepath.Join(work, "assembled"), func(store *checkpoint.Store) error {
		for i, s := range states {
			if err := addState(store, m, cellOf(t.From.c, s), func(id uint32, put putFunc) error {
				return s.Scan(0, backend.DefaultKeyGroups, nil, false, func(e *backend.StoredEntry) error {
					if err := cmp.Or(context.Cause(ctx), updateEntry(s, i, e, update)); err != nil {
						return err
					}
					s.Encode(id, e, put)
					return nil
				})
			}); err != nil {
				return s.WrapError(err)
			}
		}
		return nil
	})
}

// updateEntry updates the accumulators in e, which belongs to s, the state with the given index.
func updateEntry(s *inspect.State, state int, e *backend.StoredEntry, update accumulatorUpdate) error {
	windows, err := s.Windows(e)
	if err != nil {
		return err
	}
	value := []byte{byte(len(s.Schemas) - 1)}
	if s.Name == inspect.WindowsState {
		value = binary.AppendUvarint(value, uint64(len(windows)))
	}
	rewrite := s.Name == inspect.PendingState // merge the partial accumulators
	for _, w := range windows {
		var before, after []byte
		if len(w.Values) > 0 {
			if before, after, err = update(state, e.Key, &w); err != nil {
				return err
			}
		}
		changed := !bytes.Equal(before, after)
		if rewrite = rewrite || changed; changed && s.Name == inspect.WindowsState {
			w.Header = withNewElement(w.Header)
		}
		value = append(append(value, w.Header...), after...)
	}
	if !rewrite {
		return nil
	}
	version := e.JournalVersion
	if e.Journal == nil {
		version = int(e.Values[0][0])
	}
	key, _ := s.KeyJSON(e.Key)
	switch saved, latest := *s.Schemas[version], s.LatestSchema(); {
	case slices.ContainsFunc(windows, func(w inspect.Window) bool { return len(w.Parts) > 0 }):
		return fmt.Errorf("key %.200s: a session whose input has retractions is recomputed from that input; correct the input instead", key)
	case !sameSchema(saved.Frame, latest.Frame) || !sameSchema(saved.EmittedPanes, latest.EmittedPanes):
		return fmt.Errorf("key %.200s: its panes were saved by an older version of the program; let the job process an element of this key first", key)
	}
	e.Values, e.Journal = [][]byte{value}, nil
	return nil
}

func sameSchema(a, b *coder.Schema) bool { return a == b || a != nil && b != nil && a.Equal(b) }

// withNewElement returns the header of a window with at least one element since the last pane, because a trigger emits
// no pane without a new element. The count follows the window's bounds, a flag and the net element count.
func withNewElement(header []byte) []byte {
	header, at := slices.Clone(header), 0
	for range 4 {
		_, n := binary.Uvarint(header[at:])
		at += n
	}
	header[at] = cmp.Or(header[at], 2) // the varint 1
	return header
}
