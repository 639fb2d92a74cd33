package binding

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
)

// A CellState holds the contents of a state cell for one key and window. Each kind of cell has its own implementation.
type CellState interface {
	// Empty reports whether the cell state has no contents.
	Empty() bool
}

// An ExpiringCellState is a cell state with contents that may expire.
type ExpiringCellState interface {
	CellState
	// EachExpiry calls visit with a pointer to each expiry time in the cell state, which visit may modify. A time may be
	// [Never] or [AlreadyExpired].
	EachExpiry(visit func(*model.Timestamp))
}

// A Spec describes a state cell to the engine, and creates, encodes, merges and expires the cell's state. Its methods
// accept only cell states of that same cell.
type Spec struct {
	Name string
	Kind Kind
	// TTL is how long contents last after a write, in the time domain Clock. If it is 0, they do not expire.
	TTL   time.Duration
	Clock Clock
	// Types are the types of the contents. The encoding of a cell state depends on them, on the
	// kind, and on whether there is a TTL.
	Types []TypeSpec
	// Lends is set if a read gives user code a way to modify the cell's contents in place, for example through a pointer.
	Lends bool
	// DiffersWhenDecoded is set if user code might tell the contents from a decoded copy; see [IsPlainData].
	DiffersWhenDecoded bool
	// Slots implements the operations on the state of this kind of cell. It is nil for a timer.
	Slots CellStateType

	embedded []EmbeddedType // this field and the next are set by DeclareEmbeddedTypes
	recode   func(v any, by []*Recoder) error
}

// A TypeSpec describes one of the types of a cell's contents: its role in the cell, such
// as "key", and its schema.
type TypeSpec struct {
	Role   string
	Schema *coder.Schema
}

// A TimerSpec describes a declared timer to the engine.
type TimerSpec struct {
	Name   string
	Clock  Clock
	Family bool
}

// A CellStateType implements the operations on cell states for one kind of cell. The engine calls them through the methods
// of [Spec].
type CellStateType interface {
	NewCellState() CellState
	RecycleState(CellState) bool
	// AppendEncodedState appends the encoding of a chunk of a cell state, or of the whole cell state if p is nil. One
	// method serves both purposes, because Go would instantiate a second method for every content type.
	AppendEncodedState(dst []byte, s CellState, p *ChunkRequest) ([]byte, error)
	// DecodeState decodes a whole encoding into a new or recycled cell state, or one chunk into any cell state.
	DecodeState(src []byte, s CellState, isChunk bool) (rest []byte, err error)
	MergeStates(into, from CellState)
	RemoveExpiredState(s CellState, now model.Timestamp) (next model.Timestamp)
	// Migrated returns a CellStateType that reads cell states that were saved with other types.
	Migrated(h *TypeHistory) CellStateType
}

// New makes an empty cell state.
func (s *Spec) New() CellState { return s.Slots.NewCellState() }

// Recycle empties a dropped cell state for reuse and reports whether it could. A cell state that an iterator may still read
// cannot be reused.
func (s *Spec) Recycle(slot CellState) bool { return s.Slots.RecycleState(slot) }

// Append appends the encoding of a cell state to dst.
func (s *Spec) Append(dst []byte, slot CellState) ([]byte, error) {
	return s.Slots.AppendEncodedState(dst, slot, nil)
}

// Decode reads a cell state from the start of src, and returns the rest of src.
func (s *Spec) Decode(src []byte) (slot CellState, rest []byte, err error) {
	slot = s.New()
	if rest, err = s.DecodeInto(src, slot); err != nil {
		return nil, src, err
	}
	return slot, rest, nil
}

// DecodeInto is Decode for a cell state that is new or recycled.
func (s *Spec) DecodeInto(src []byte, slot CellState) (rest []byte, err error) {
	return s.decode(src, slot, false)
}

func (s *Spec) decode(src []byte, slot CellState, isChunk bool) (rest []byte, err error) {
	if rest, err = s.Slots.DecodeState(src, slot, isChunk); err != nil {
		return src, fmt.Errorf("the %v %q: %w", s.Kind, s.Name, err)
	}
	return rest, nil
}

// Merge moves the contents of one cell state (from) to another (into). It panics if cells of this kind do not merge.
func (s *Spec) Merge(into, from CellState) { s.Slots.MergeStates(into, from) }

// Expire removes the contents of a cell state that have expired at now, by the spec's clock. It
// returns when the next ones expire, or a time after [model.MaxTimestamp] if none will.
func (s *Spec) Expire(slot CellState, now model.Timestamp) (next model.Timestamp) {
	return s.Slots.RemoveExpiredState(slot, now)
}

// Expires reports whether contents are saved with their expiry.
func (s *Spec) Expires() bool { return s.TTL > 0 }

// ForStoredTypes returns a copy of s whose Decode method reads cell states that were saved with the types in the stored
// argument. The remaining arguments list the types of each subsequent version, oldest first ([coder.Coder.From]). The
// cell's kind, and whether it has a TTL, must be unchanged. The second result lists the differences between the types.
func (s *Spec) ForStoredTypes(stored []TypeSpec, later ...[]TypeSpec) (old *Spec, changes []string, err error) {
	h := &TypeHistory{storedTypes: stored, laterVersionTypes: later}
	h.prepareEmbeddedMigrations(s)
	slots := s.Slots.Migrated(h)
	if h.err != nil {
		return nil, nil, h.err
	}
	old = new(Spec)
	*old = *s
	old.Slots = slots
	return old, h.changes, nil
}

// A TypeHistory lists the types that the contents of a cell had in earlier versions.
type TypeHistory struct {
	// Recode migrates the embedded values in a decoded key or value. It is nil if no migration is needed.
	Recode func(v any) error

	storedTypes       []TypeSpec   // types of the saved cell states
	laterVersionTypes [][]TypeSpec // types of subsequent versions, oldest first
	changes           []string
	err               error
}

// Migration returns a decoder for the values of c's type that a cell saved with the earlier types in h. The role, such
// as "key" or "value", selects one of the cell's types.
func Migration(h *TypeHistory, c *coder.Untyped, role string) *coder.UntypedMigration {
	stored, later := h.schemas(role)
	m, err := c.From(stored, later...)
	if err != nil {
		h.recordMigration(nil, err)
		return nil
	}
	h.recordMigration(m.Changes(), nil)
	return m
}

// schemas returns the schema with which the cell saved the type that has the given role, such as "key". It also returns
// that type's schemas in later versions.
func (h *TypeHistory) schemas(role string) (stored *coder.Schema, later []*coder.Schema) {
	for _, types := range h.laterVersionTypes {
		later = append(later, schemaOf(types, role))
	}
	return schemaOf(h.storedTypes, role), later
}

// recordMigration collects the changes of a migration and keeps the first error.
//
//go:noinline
func (h *TypeHistory) recordMigration(changes []coder.Difference, err error) {
	if h.err == nil {
		h.err = err
	}
	for _, d := range changes {
		h.changes = append(h.changes, d.String())
	}
}

func schemaOf(types []TypeSpec, role string) *coder.Schema {
	for _, t := range types {
		if t.Role == role {
			return t.Schema
		}
	}
	return nil
}
