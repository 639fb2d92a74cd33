package inspect

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A Record is the state of one key and window, for output as JSON. See docs/operations/inspecting-state.md.
type Record struct {
	Transform Text            `json:"transform"`
	State     Text            `json:"state"`
	Key       json.RawMessage `json:"key,omitempty"`
	KeyGroup  *int            `json:"keyGroup,omitempty"`
	Position  *int64          `json:"position,omitempty"`
	Window    *Bounds         `json:"window,omitempty"`
	// Columns names the columns of SQL rows.
	Columns map[string][]string `json:"columns,omitempty"`

	Value         json.RawMessage            `json:"value,omitempty"`
	PartialValues []json.RawMessage          `json:"partialValues,omitempty"`
	Panes         int64                      `json:"panes,omitempty"`
	Emitted       []json.RawMessage          `json:"emitted,omitempty"`
	Parts         []preMergeWindowRecord     `json:"parts,omitempty"`
	Cells         map[string]json.RawMessage `json:"cells,omitempty"`
	Timers        []timerRecord              `json:"timers,omitempty"`
	Notes         []string                   `json:"notes,omitempty"`
}

// Bounds is a window with the JSON keys of a Record.
type Bounds struct {
	Start model.Timestamp `json:"start"`
	End   model.Timestamp `json:"end"`
}

type preMergeWindowRecord struct {
	Window Bounds          `json:"window"`
	Value  json.RawMessage `json:"value"`
}

type timerRecord struct {
	Name  Text             `json:"name"`
	Tag   Text             `json:"tag,omitempty"`
	Clock string           `json:"clock"`
	At    model.Timestamp  `json:"at"`
	Hold  *model.Timestamp `json:"hold,omitempty"`
}

// A Text is a string that is written to JSON with the same escaping as the strings inside state values. That escaping
// preserves every byte and is safe to print on a terminal.
type Text string

// MarshalJSON implements [json.Marshaler].
func (t Text) MarshalJSON() ([]byte, error) {
	encoded, err := stringCoder.Append(nil, (*string)(&t))
	if err != nil {
		return nil, err
	}
	text, _, err := stringCoder.Schema().AppendJSON(nil, encoded)
	return text, err
}

const (
	unmergedAccumulatorsNote = "the value is stored as several accumulators, which only the program's combiner can merge"
	olderSchemaNote          = "the value was stored by an older version of the program, and has that version's fields"
	encodedRowsNote          = "the rows in base64 are opaque: the transform stores them in encoded form"
)

func (r *Record) addNote(text string) {
	if !slices.Contains(r.Notes, text) {
		r.Notes = append(r.Notes, text)
	}
}

// Export visits all records of the state. It holds one entry in memory at a time.
func (s *State) Export(visit func(*Record) error) error {
	return s.WrapError(s.Scan(0, backend.DefaultKeyGroups, nil, false, s.eachRecord(visit)))
}

// Get visits the records of one key, which is given as JSON.
func (s *State) Get(keyJSON []byte, visit func(*Record) error) error {
	key, hash, err := s.LatestSchema().Key.KeyFromJSON(keyJSON)
	if err == nil {
		err = s.Lookup(backend.KeyGroup(hash, backend.DefaultKeyGroups), key, s.eachRecord(visit))
	}
	return s.WrapError(err)
}

// KeyJSON converts an encoded key to JSON. It returns nil if the state is not keyed.
func (s *State) KeyJSON(key []byte) (json.RawMessage, error) {
	if !s.Keyed() {
		return nil, nil
	}
	r := reader{src: key}
	text := r.readEncodedValue(s.LatestSchema().Key, 0).JSON
	if err := r.expectEOF(); err != nil {
		return nil, fmt.Errorf("reading the key %.100x: %w", key, err)
	}
	return text, nil
}

func (s *State) eachRecord(visit func(*Record) error) func(*backend.StoredEntry) error {
	return func(e *backend.StoredEntry) error {
		key, err := s.KeyJSON(e.Key)
		if err != nil {
			return err
		}
		windows, err := s.Windows(e)
		for i := 0; i < len(windows) && err == nil; i++ {
			r := &Record{Transform: Text(s.Transform.Name), State: Text(s.Name), Key: key}
			if e.Position >= 0 {
				r.Position = new(e.Position)
			} else if !s.Keyed() {
				r.KeyGroup = new(e.Group)
			}
			if err = s.fillRecord(r, &windows[i]); err != nil {
				return fmt.Errorf("key %.200s: %w", key, err)
			}
			err = visit(r)
		}
		return err
	}
}

func (s *State) fillRecord(r *Record, w *Window) (err error) {
	if !w.Bounds.IsZero() {
		r.Window = (*Bounds)(&w.Bounds)
	}
	noteVersion := func(version int) {
		if version < len(s.Schemas)-1 {
			r.addNote(olderSchemaNote)
		}
	}
	r.Panes = w.Panes
	for _, v := range w.Emitted {
		r.Emitted = append(r.Emitted, v.JSON)
	}
	for _, p := range w.Parts {
		r.Parts = append(r.Parts, preMergeWindowRecord{Bounds(p.Bounds), p.Value.JSON})
	}
	for _, t := range w.Timers {
		timer := timerRecord{Name: Text(t.Name), Tag: Text(t.Tag), Clock: t.Clock, At: t.At}
		if t.Holds {
			timer.Hold = &t.Output
		}
		r.Timers = append(r.Timers, timer)
	}
	r.Cells = map[string]json.RawMessage{}
	for _, c := range w.Cells {
		if r.Cells[c.Name], err = c.toJSON(); err != nil {
			return err
		}
		if noteVersion(c.Version); c.hasEncodedRows() {
			r.addNote(encodedRowsNote)
		}
	}
	var values []json.RawMessage
	for _, v := range w.Values {
		noteVersion(v.Version)
		values = append(values, v.JSON)
	}
	switch {
	case len(values) == 0:
	case s.Name == "left" || s.Name == "right":
		r.Value, err = mergeTimestamped(values)
	case len(values) == 1:
		r.Value = values[0]
	case s.Transform.Kind == "GroupByKey":
		r.Value = concatJSONArrays(values)
	case strings.Contains(s.LatestSchema().Value.String(), "\nroot engine.Both["):
		r.Value, err = concatCoGroupSides(values)
	default:
		r.PartialValues = values
		r.addNote(unmergedAccumulatorsNote)
	}
	return err
}

// concatJSONArrays joins JSON arrays that contain no white space. Any of them may be null.
func concatJSONArrays(lists []json.RawMessage) json.RawMessage {
	var elements [][]byte
	for _, list := range lists {
		if len(list) > len("[]") && list[0] == '[' {
			elements = append(elements, list[1:len(list)-1])
		}
	}
	return slices.Concat([]byte("["), bytes.Join(elements, []byte(",")), []byte("]"))
}

// concatCoGroupSides merges the accumulators of a CoGroup.
func concatCoGroupSides(values []json.RawMessage) (json.RawMessage, error) {
	var a, b []json.RawMessage
	for _, v := range values {
		var both struct{ A, B json.RawMessage }
		if err := json.Unmarshal(v, &both); err != nil {
			return nil, err
		}
		a, b = append(a, both.A), append(b, both.B)
	}
	return fmt.Appendf(nil, `{"A":%s,"B":%s}`, concatJSONArrays(a), concatJSONArrays(b)), nil
}

// mergeTimestamped merges the lists of one side of a JoinWithin into one list in timestamp order.
func mergeTimestamped(values []json.RawMessage) (json.RawMessage, error) {
	type stamped struct {
		At    int64
		Value json.RawMessage
	}
	items := []*cellItem{}
	for _, v := range values {
		var list struct {
			First stamped
			Runs  [][]stamped
		}
		if err := json.Unmarshal(v, &list); err != nil {
			return nil, err
		}
		for _, e := range append([]stamped{list.First}, slices.Concat(list.Runs...)...) {
			if at := model.Timestamp(e.At); at != backend.Never { // Never marks an empty list
				items = append(items, &cellItem{Timestamp: &at, Value: e.Value})
			}
		}
	}
	slices.SortStableFunc(items, func(a, b *cellItem) int { return cmp.Compare(*a.Timestamp, *b.Timestamp) })
	return marshal(items)
}

// marshal is json.Marshal without HTML escapes.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return bytes.TrimSpace(b.Bytes()), err
}
