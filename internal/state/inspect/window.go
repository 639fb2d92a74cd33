package inspect

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/schema"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// This file splits a stored entry into windows. It reads the encodings of the engine's codecs.

// A Window is the state of one key and window. User values are still encoded.
type Window struct {
	// Bounds is zero for the rows of a published table.
	Bounds model.Window
	// Values holds the partial values that are merged to form the window's accumulator or value, oldest first.
	Values []Encoded
	// Panes is the number of panes that the window has emitted.
	Panes int64
	// Emitted holds the panes that are retained for retraction.
	Emitted []Encoded
	// Parts holds the accumulators of the windows that were merged into a session. The session is rebuilt from them after
	// a retraction.
	Parts []PreMergeWindow
	// Cells and Timers hold a DoFn's state cells and timers. They omit empty cells, as well as the cells and timers that
	// an upgrade has dropped.
	Cells  []Cell
	Timers []Timer

	// Header is the encoded metadata that precedes an accumulator, such as pane counts and trigger state.
	Header []byte

	cellStates [][]byte // encoded state of each cell, in schema order
}

// An Encoded is a stored user value, in binary and JSON form, with the version of its schema.
type Encoded struct {
	Version     int
	Bytes, JSON []byte
}

// A PreMergeWindow is the accumulator of one pre-merge window of a session.
type PreMergeWindow struct {
	Bounds model.Window
	Value  Encoded
}

// A Cell holds the contents of a state cell, either whole or as chunks to apply in order.
type Cell struct {
	schema.StateCellSchema
	Version int
	Whole   []byte
	Pieces  [][]byte
}

// A Timer is a pending timer.
type Timer struct {
	schema.TimerSchema
	Tag        string
	At, Output model.Timestamp
	// Holds is set if the timer holds the output watermark at Output.
	Holds bool
}

// These types mirror the window metadata that the engine saves, but have only the fields that this package needs. They
// are decoded with a schema migration from the stored schemas, which skips the other fields.
type (
	cellsFrame struct {
		Window model.Window
		Slots  [][]byte
		Timers [2][]struct {
			Cell       int
			Tag        string
			At, Output model.Timestamp
			Holds      bool
		}
	}
	windowFrame struct {
		Window model.Window
		Live   bool
		Panes  int64
		Said   []paneFrame
		Parts  []struct{ Window model.Window }
	}
	paneFrame struct {
		Meta model.Meta
		What []byte
	}
	closedFrame struct {
		Live  bool
		Panes int64
	}
)

// A windowDecoder decodes the window at the start of r into w.
type windowDecoder func(r *reader, w *Window)

func migrationFrom[T any](stored *coder.Schema) (*coder.Migration[T], error) {
	c, err := coder.For[T]()
	if err != nil {
		return nil, err
	}
	if stored == nil {
		return nil, errors.New("the stored schema does not describe the encoding of window metadata")
	}
	return c.From(stored)
}

func (s *State) newDecoder(version int) (windowDecoder, error) {
	stored := s.Schemas[version]
	value := func(r *reader, w *Window) { w.Values = append(w.Values, r.readEncodedValue(stored.Value, version)) }
	switch s.Name {
	case CellsState:
		return s.newCellsDecoder(version)
	case ClosedState:
		frame, err := migrationFrom[closedFrame](stored.Frame)
		return func(r *reader, w *Window) {
			var f closedFrame
			w.Header = r.readDecoded(frame.Decode(r.src, &f))
			if w.Panes = f.Panes; f.Live {
				value(r, w)
			}
		}, err
	case WindowsState:
		frame, err := migrationFrom[windowFrame](stored.Frame)
		return func(r *reader, w *Window) {
			var f windowFrame
			w.Header = r.readDecoded(frame.Decode(r.src, &f))
			if w.Bounds, w.Panes = f.Window, f.Panes; f.Live {
				value(r, w)
			}
			for _, p := range f.Parts {
				w.Parts = append(w.Parts, PreMergeWindow{p.Window, r.readEncodedValue(stored.Value, version)})
			}
			for _, p := range f.Said {
				if p.Meta.Pane.Retraction { // a join has stored no results
					continue
				}
				r.readNested(p.What, func(r *reader) { w.Emitted = append(w.Emitted, r.readEncodedValue(stored.EmittedPanes, version)) })
			}
		}, err
	}
	return value, nil
}

func (s *State) newCellsDecoder(version int) (windowDecoder, error) {
	stored := s.Schemas[version]
	// The stored schema describes a list of window metadata structs, but a journal record holds a single struct, so
	// derive the schema of one element.
	element := new(coder.Schema)
	if err := element.UnmarshalText([]byte(strings.Replace(stored.Value.String(), "\nroot []", "\nroot ", 1))); err != nil {
		return nil, err
	}
	frame, err := migrationFrom[cellsFrame](element)
	return func(r *reader, w *Window) {
		var f cellsFrame
		r.advance(frame.Decode(r.src, &f))
		if w.Bounds, w.cellStates = f.Window, f.Slots; len(f.Slots) > 0 && len(f.Slots) != len(stored.Cells) {
			r.fail(fmt.Errorf("the window has %d state cells, but its schema has %d", len(f.Slots), len(stored.Cells)))
		}
		for _, t := range slices.Concat(f.Timers[:]...) {
			if t.Cell < 0 || t.Cell >= len(stored.Timers) {
				r.fail(fmt.Errorf("timer index %d is out of range", t.Cell))
				return
			}
			timer := stored.Timers[t.Cell]
			if s.allLaterSchemasSatisfy(version, func(later *schema.Schema) bool {
				return slices.ContainsFunc(later.Timers, func(p schema.TimerSchema) bool { return p.Name == timer.Name })
			}) {
				w.Timers = append(w.Timers, Timer{timer, t.Tag, t.At, t.Output, t.Holds})
			}
		}
	}, err
}

// allLaterSchemasSatisfy reports whether all schemas after the given version satisfy the predicate.
func (s *State) allLaterSchemasSatisfy(version int, predicate func(*schema.Schema) bool) bool {
	return !slices.ContainsFunc(s.Schemas[version+1:], func(later *schema.Schema) bool { return !predicate(later) })
}

// Windows decodes an entry. The result does not refer to e, but may refer to its Values and Journal.
func (s *State) Windows(e *backend.StoredEntry) (windows []Window, err error) {
	switch {
	case s.isPagedJoin():
		windows, err = decodeJoinKey(e.Values)
	case e.Journal != nil:
		windows, err = s.replayJournal(e.JournalVersion, e.Journal)
	case s.Name == CellsState || s.Name == WindowsState:
		windows, err = s.decodeWindowList(e.Values)
	default:
		windows, err = s.decodeInlineChunks(e)
	}
	if err != nil {
		key, _ := s.KeyJSON(e.Key)
		return nil, fmt.Errorf("key %.200s: %w", key, err)
	}
	return windows, nil
}

func (s *State) checkVersion(version int) error {
	if version >= len(s.Schemas) {
		return fmt.Errorf("unknown schema version %d", version)
	}
	return nil
}

func (s *State) readVersion(r *reader) int {
	version := int(r.byte())
	if r.fail(s.checkVersion(version)); r.err != nil {
		return 0
	}
	return version
}

func (s *State) decodeInlineChunks(e *backend.StoredEntry) ([]Window, error) {
	w := Window{Bounds: e.Window}
	for _, value := range e.Values {
		r := reader{src: value}
		for len(r.src) > 0 {
			s.decoders[s.readVersion(&r)](&r, &w)
		}
		if r.err != nil {
			return nil, r.err
		}
	}
	return []Window{w}, nil
}

func (s *State) decodeWindowList(values [][]byte) (windows []Window, err error) {
	if len(values) != 1 {
		return nil, errTruncated
	}
	r := reader{src: values[0]}
	version, n := s.readVersion(&r), r.uint()
	if s.Name == CellsState && n == 0 {
		return s.decodeShortRow(&r, version)
	}
	if s.Name == CellsState { // this state is encoded as a slice, whose prefix is its length plus one
		n--
	}
	for ; n > 0 && r.err == nil; n-- {
		var w Window
		s.decoders[version](&r, &w)
		r.fail(s.addCellsOrAccumulators(&w, version, nil))
		windows = append(windows, w)
	}
	return windows, r.expectEOF()
}

// decodeShortRow reads the row of a table that is stored without its window.
func (s *State) decodeShortRow(r *reader, version int) ([]Window, error) {
	r.uint() // the latest timestamp
	if size := r.uint() - 1; size != uint64(len(r.src)) {
		r.fail(errTruncated)
	}
	w := Window{Bounds: model.GlobalWindow, cellStates: [][]byte{r.src}}
	r.fail(s.addCellsOrAccumulators(&w, version, nil))
	return []Window{w}, r.err
}

// addCellsOrAccumulators adds the state cells or accumulator values to a window, including those saved in chunks.
func (s *State) addCellsOrAccumulators(w *Window, version int, chunks map[int][][]byte) error {
	stored := s.Schemas[version]
	if s.Name == WindowsState {
		var r reader
		for column := range maxAccumulatorLists {
			for _, chunk := range chunks[column] {
				r.readNested(chunk, func(r *reader) { w.Values = append(w.Values, r.readEncodedValue(stored.Value, version)) })
			}
		}
		return r.err
	}
	for i, part := range stored.Cells {
		c := Cell{StateCellSchema: part, Version: version, Pieces: chunks[i]}
		if i < len(w.cellStates) {
			c.Whole = w.cellStates[i]
		}
		if (c.Whole != nil || c.Pieces != nil) && s.allLaterSchemasSatisfy(version, func(later *schema.Schema) bool {
			return slices.ContainsFunc(later.Cells, func(p schema.StateCellSchema) bool { return p.Name == part.Name })
		}) {
			w.Cells = append(w.Cells, c)
		}
	}
	return nil
}

// maxAccumulatorLists is the largest number of lists in a chunked accumulator: one for each input of a CoGroup.
const maxAccumulatorLists = 2
