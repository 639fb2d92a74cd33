package savepoint

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// A storedWindow is the state of one key and window, before it is decoded into the user's types.
type storedWindow struct {
	inspect.Window
	state int // index in entrySource.states
	key   []byte
}

// An entrySource reads a transform's key-value entries from a savepoint. It emits one element per entry, which holds
// the state of all windows stored in that entry.
type entrySource struct {
	description    string
	states         []*inspect.State
	keyCoder       *coder.Untyped
	watermark, now model.Timestamp
	err            error // the construction error
}

// newEntrySource returns a source for the transform's states, which must all have one of the given names.
func newEntrySource(from *Savepoint, transform string, key reflect.Type, function string, names ...string) *entrySource {
	s := new(entrySource)
	if from == nil {
		s.err = errors.New("the savepoint is nil; open one with savepoint.Open")
		return s
	}
	s.description = fmt.Sprintf("the state of %q in %s", transform, from.Path())
	stage, _ := from.c.Stage(transform)
	s.watermark, s.now = stage.Watermark, stage.Now
	if s.states, s.err = from.c.StatesOf(transform); s.err != nil {
		return s
	}
	if slices.ContainsFunc(s.states, func(st *inspect.State) bool { return !slices.Contains(names, st.Name) }) {
		s.err = fmt.Errorf("%s cannot read the state of %q, a %s; ReadKeyed reads state cells, ReadAccumulators reads aggregations, and millrace state -export prints any state", function, transform, s.states[0].Transform.Kind)
		return s
	}
	if s.keyCoder, s.err = coder.ForKeyType(key); s.err == nil {
		_, s.err = coder.CompareKeys(s.states[0].LatestSchema().Key, s.keyCoder.Schema())
	}
	if s.err != nil {
		s.err = fmt.Errorf("the keys of %q cannot be read as %v: %w", transform, key, s.err)
	}
	return s
}

// readWindows adds the source to p, and returns a collection with one element per stored key and window.
func (s *entrySource) readWindows(p *model.Pipeline, opts []model.Option) model.PCollection[*storedWindow] {
	entries := transforms.Read(p, source.Source[[]storedWindow](s), opts...)
	return transforms.Do(entries, func(_ context.Context, e model.Element[[]storedWindow], out transforms.Output[*storedWindow]) error {
		for i := range e.Value {
			w := &e.Value[i]
			out.EmitAt(clampToWindow(s.watermark, w.Bounds), w)
		}
		return nil
	})
}

func clampToWindow(t model.Timestamp, w model.Window) model.Timestamp {
	return max(w.Start, min(t, w.MaxTimestamp()))
}

func (s *entrySource) Validate() error  { return s.err }
func (s *entrySource) Describe() string { return s.description }
func (s *entrySource) Bounded() bool    { return true }

// A splitPosition is a range of key groups in one state, and the last entry read from it.
type splitPosition struct {
	State, First, End int
	Last              *lastReadEntry
}

type lastReadEntry struct {
	Window model.Window
	Group  int
	Key    []byte
}

func (p splitPosition) toSplit() source.Split {
	text, _ := json.Marshal(p) // cannot fail for these types
	return source.Split{ID: fmt.Sprintf("state %d, key groups %d-%d", p.State, p.First, p.End-1), Position: text}
}

func (s *entrySource) Splits(_ context.Context, hint int) (splits []source.Split, _ error) {
	n := max(1, min(hint, backend.DefaultKeyGroups))
	for state := range s.states {
		for i := range n {
			first, end := backend.OwnedGroups(backend.DefaultKeyGroups, i, n)
			splits = append(splits, splitPosition{State: state, First: first, End: end}.toSplit())
		}
	}
	return splits, nil
}

func (s *entrySource) Open(_ context.Context, split source.Split) (source.Reader[[]storedWindow], error) {
	r := &entryReader{states: s.states}
	if err := json.Unmarshal(split.Position, &r.position); err != nil || r.position.State < 0 || r.position.State >= len(s.states) {
		return nil, fmt.Errorf("invalid position %q", split.Position)
	}
	return r, nil
}

type entryReader struct {
	states   []*inspect.State
	position splitPosition
}

var errBatchFull = errors.New("the batch is full")

func (r *entryReader) Read(_ context.Context, limit int, emit func(*[]storedWindow, model.Timestamp)) (source.Status, error) {
	var from *backend.StoredEntry
	if last := r.position.Last; last != nil {
		from = &backend.StoredEntry{Window: last.Window, Group: last.Group, Key: last.Key}
	}
	s := r.states[r.position.State]
	err := s.Scan(r.position.First, r.position.End, from, false, func(e *backend.StoredEntry) error {
		if limit--; limit < 0 {
			return errBatchFull
		}
		windows, err := s.Windows(e)
		if err != nil {
			return err
		}
		r.position.Last = &lastReadEntry{e.Window, e.Group, bytes.Clone(e.Key)}
		element := make([]storedWindow, len(windows))
		for i, w := range windows {
			element[i] = storedWindow{w, r.position.State, r.position.Last.Key}
		}
		emit(&element, model.MinTimestamp)
		return nil
	})
	if errors.Is(err, errBatchFull) {
		return source.Status{}, nil
	}
	return source.Status{Done: err == nil}, s.WrapError(err)
}

func (r *entryReader) Position() source.Split   { return r.position.toSplit() }
func (*entryReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (*entryReader) Progress() source.Progress  { return source.Progress{} }
func (*entryReader) Close() error               { return nil }

// checkNoTrailingBytes returns a decoder's error, or an error if the decoder left trailing bytes.
func checkNoTrailingBytes(rest []byte, err error) error {
	if err == nil && len(rest) > 0 {
		return errors.New("unexpected trailing bytes")
	}
	return err
}
