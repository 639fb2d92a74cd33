package poison

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

// This file describes and logs quarantined elements.

// A Record is the user-visible JSON description of a quarantined element.
type Record struct {
	Transform string          `json:"transform"`
	Line      string          `json:"line"`
	Error     string          `json:"error"`
	Panic     bool            `json:"panic"`
	Failures  int             `json:"failures"`
	Element   json.RawMessage `json:"element,omitempty"`
	Text      string          `json:"text,omitempty"`
	Key       json.RawMessage `json:"key,omitempty"`
	Timestamp string          `json:"timestamp,omitempty"`
	Window    string          `json:"window,omitempty"`
	Source    string          `json:"source,omitempty"`
	Split     string          `json:"split,omitempty"`
	Position  *int64          `json:"position,omitempty"`
	Next      string          `json:"next,omitempty"`
	When      time.Time       `json:"when"`
	// ID and Effect are set only for a row that a sink's destination has rejected.
	ID     string `json:"id,omitempty"`
	Effect string `json:"effect,omitempty"`
}

// RecordOf returns the record of an element.
func RecordOf(a engine.QuarantinedElement, now time.Time) Record {
	note := a.Note.(ElementDescription)
	e := note.Rule.Err
	r := Record{
		Transform: e.Transform, Line: e.Site.String(), Error: fmt.Sprint(e.Err), Panic: e.Panic || errors.As(e.Err, new(interface{ Panicked() })),
		Failures: note.Rule.Failures, Element: note.Element, Text: note.Text, Key: note.Key, Source: a.Source, Split: a.Split, When: now.UTC(),
		Effect: note.Effect,
	}
	if a.Timestamp != model.MinTimestamp {
		r.Timestamp = a.Timestamp.String()
	}
	if !a.Window.IsZero() {
		r.Window = a.Window.String()
	}
	if a.Position >= 0 {
		r.Position = &a.Position
	}
	if r.Next = string(a.Next); !utf8.Valid(a.Next) {
		r.Next = fmt.Sprintf("%#x", a.Next)
	}
	return r
}

// A QuarantineCounter counts the elements that a job has quarantined. It is safe for concurrent use.
type QuarantineCounter struct {
	mu                sync.Mutex
	count             int64
	transform         string
	lastQuarantinedAt time.Time
}

// Read returns the count, and the transform and time of the last quarantined element.
func (t *QuarantineCounter) Read() (count int64, transform string, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.count, t.transform, t.lastQuarantinedAt
}

// Record counts and logs a quarantined element, and deactivates the rule that matched it. Call it once the element's
// quarantine record is committed. The given slog.Attr is added to the log message.
func (t *QuarantineCounter) Record(a engine.QuarantinedElement, rules *Rules, now time.Time, log *slog.Logger, attr slog.Attr) {
	note := a.Note.(ElementDescription)
	rule := note.Rule
	rules.Deactivate(rule)
	cause, _, _ := strings.Cut(fmt.Sprint(rule.Err.Err), "\n")
	if note.Effect != "" {
		log = log.With("effect", note.Effect)
	}
	log.Warn("an element is quarantined, and is missing from the results", "transform", rule.Err.Transform, "line", rule.Err.Site.String(),
		"failure", cause, "failures", rule.Failures, attr)
	t.Add(1, rule.Err.Transform, now)
}

// Add counts quarantined elements of a transform.
func (t *QuarantineCounter) Add(count int, transform string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.count += int64(count)
	t.transform = transform
	t.lastQuarantinedAt = now
}
