// Package rejection is the contract between a runner and a sink for the rows that a destination rejects during a commit.
// Such a row is in a checkpoint, so it would fail every restart.
//
// A sink isolates each such row, and passes it to the [Quarantine] of the commit's context. It omits the rows that the
// quarantine holds from this commit and from every repetition, even if the destination would now accept them.
//
// Invariant: a row's record is durable before the rows around it are committed, so each row ends up either in the
// destination or in quarantine.
package rejection

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/millrace/millrace/model"
)

// A Row is a row that a destination has rejected because of its values.
type Row struct {
	// ID is globally unique, and the same each time the commit is repeated.
	ID     string
	Reason error
	// Conflicts is set if the row was rejected because of other rows, as by a foreign key. It may be accepted once other
	// sinks have committed. A runner may sweep uncommitted output before it repeats such a commit, so the committable must
	// contain the rows.
	Conflicts bool
	// Element is the row as JSON. If JSON cannot represent the row, Element is nil and Text describes it.
	Element json.RawMessage
	Text    string
	// Key is the row's key as JSON, or nil if the destination has no key.
	Key    json.RawMessage
	Effect Effect
}

// An Effect describes how the destination differs from the result when a row is omitted.
type Effect string

// The effects.
const (
	Missing    Effect = "the destination lacks this row"
	Stale      Effect = "the destination lacks this row, and keeps any earlier row of its key until the key changes again"
	NotDeleted Effect = "the row was deleted from the result, but the destination keeps any row of its key"
	NotApplied Effect = "the element was not applied, so the destination keeps any row that it would have replaced or deleted"
)

// SetElement sets Element, or else Text.
func (r *Row) SetElement(v any) {
	encoded, err := json.Marshal(v)
	if err != nil || string(encoded) == "{}" { // JSON omits unexported fields
		r.Text = fmt.Sprintf("%+v", v)
		return
	}
	r.Element = encoded
}

// Name identifies the row in errors and logs. It omits the row's other values, because more people can read logs than the
// quarantine.
func (r Row) Name() string {
	if r.Key != nil {
		return fmt.Sprintf("the row with the key %.200s", r.Key)
	}
	return fmt.Sprintf("the row with the ID %.200s", r.ID)
}

// A Store keeps the records of rejected rows. It must be safe for concurrent use.
type Store interface {
	// Holds reports whether the store has the row with the given ID.
	Holds(id string) bool
	IsEmpty() bool
	// Add returns once the records of the rows are durable.
	Add(rows []Row) error
}

// A Scope selects the rejected rows that may be quarantined.
type Scope uint8

// The scopes.
const (
	NoRows      Scope = iota // the user has not requested quarantine
	InvalidRows              // the rows without Conflicts
	AllRows
)

// A Quarantine receives the rejected rows of one commit. The zero value is that of a runner without quarantine.
type Quarantine struct {
	Store Store
	Scope Scope
}

type contextKey struct{}

// WithQuarantine returns the context for a commit.
func WithQuarantine(ctx context.Context, q Quarantine) context.Context {
	return context.WithValue(ctx, contextKey{}, q)
}

// QuarantineOf returns the quarantine of a commit.
func QuarantineOf(ctx context.Context) Quarantine {
	q, _ := ctx.Value(contextKey{}).(Quarantine)
	return q
}

// IsEmpty reports that Holds is false for all rows, so that a sink need not compute their IDs.
func (q Quarantine) IsEmpty() bool { return q.Store == nil || q.Store.IsEmpty() }

// Holds reports whether the row with the given ID is quarantined. The sink must then omit the row.
func (q Quarantine) Holds(id string) bool { return q.Store != nil && q.Store.Holds(id) }

// Check returns an [*Error] unless the row may be quarantined.
func (q Quarantine) Check(r Row) error {
	if q.Scope == AllRows || q.Scope == InvalidRows && !r.Conflicts {
		return nil
	}
	return &Error{Row: r, remedy: q.Remedy()}
}

// GroupSize is the number of rejected rows after which a sink should call [Quarantine.Add], even if it expects more. A
// commit that times out then keeps its progress.
const GroupSize = 1000

// Add quarantines the rows, or returns the error of [Quarantine.Check]. After an error, the commit must fail.
func (q Quarantine) Add(rows ...Row) error {
	for _, r := range rows {
		if err := q.Check(r); err != nil {
			return err
		}
	}
	if len(rows) == 0 {
		return nil
	}
	return q.Store.Add(rows)
}

// An Error is the failure of a commit because of a row that may not be quarantined.
type Error struct {
	Row    Row
	remedy string
}

// Refuse returns the error for a row that conflicts with others, and must not be quarantined. Its Reason has the remedy.
func Refuse(r Row) error {
	r.Conflicts = true
	return &Error{Row: r, remedy: "the row is not quarantined"}
}

func (e *Error) Unwrap() error { return e.Row.Reason }

func (e *Error) Error() string {
	return fmt.Sprintf("the destination rejects %s: %v; %s", e.Row.Name(), e.Row.Reason, e.remedy)
}

// Remedy returns the advice for a rejected row that is not quarantined.
func (q Quarantine) Remedy() string {
	switch {
	case q.Store == nil:
		return "change the destination so that it accepts the row; to quarantine a row at its commit, the direct runner needs a state directory, and Flink needs -quarantine-dir"
	case q.Scope == NoRows:
		return "the row is in a checkpoint, so correcting the input or the program does not remove it: change the destination so that it accepts the row, " +
			"or restart with -quarantine-after 1 (millrace.Options.QuarantineAfter), which writes such rows to a file or topic and commits the others"
	}
	return "the row conflicts with other rows, so it is quarantined only after the other sinks have committed"
}

// CheckMutualConflict returns an error if sinks may be waiting for each other, given the results of their commits. A parent
// row cannot be deleted until its children have moved, and they cannot move until the same commit adds their new parent. All
// these rows are right, so none may be quarantined.
func CheckMutualConflict(commits []error) error {
	var deletion, write *Row
	for _, err := range commits {
		e, isRejected := errors.AsType[*Error](err)
		switch {
		case !isRejected:
		case e.Row.Effect == NotDeleted:
			deletion = &e.Row
		default:
			write = &e.Row
		}
	}
	if deletion == nil || write == nil {
		return nil
	}
	return fmt.Errorf("one sink cannot delete %s (%w), and another cannot write %s (%w); each sink has its own transaction, "+
		"so a foreign key between their tables can block both; drop the foreign key, and the rows are written",
		deletion.Name(), deletion.Reason, write.Name(), write.Reason)
}

type markedError struct{ error }

func (e markedError) Unwrap() error { return e.error }

// Mark marks an error as caused by the rows that were being written.
func Mark(err error) error { return markedError{err} }

// IsMarked reports whether err was marked by [Mark], or by a user with transforms.Permanent but not NoDeadLetter.
func IsMarked(err error) bool {
	if errors.As(err, new(interface{ NoDeadLetter() })) {
		return false
	}
	var p model.PermanentError
	return errors.As(err, new(markedError)) || errors.As(err, &p) && p.Permanent()
}
