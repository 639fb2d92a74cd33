package engine

import (
	"reflect"

	"github.com/millrace/millrace/model"
)

// A QuarantineGate quarantines elements that reach user code by another path than an operator's input: elements inside a
// source's reader, and elements that an operator has buffered in its state. Such elements bypass the input's poison filter.
type QuarantineGate struct {
	op            *Op
	meta          model.Meta
	element       any
	matchesPoison func(*model.Meta, reflect.Value) bool // nil if no quarantine rule was active when the task was built
}

// QuarantineGate returns the operator's quarantine gate.
func (o *Op) QuarantineGate() *QuarantineGate {
	if o.quarantineGate == nil {
		o.quarantineGate = &QuarantineGate{op: o, meta: model.Meta{Window: model.GlobalWindow, Pane: model.NoPane}}
		if o.QuarantineEnabled() {
			o.quarantineGate.matchesPoison = o.task.cfg.PoisonFilter.Sieve(o)
		}
	}
	return o.quarantineGate
}

// Armed reports whether any quarantine rule is active, so that Rejects can return true.
func (g *QuarantineGate) Armed() bool { return g.matchesPoison != nil }

// QuarantineIfMatched quarantines the element that v points to, if a rule matches it. The caller must then discard the element.
func (g *QuarantineGate) QuarantineIfMatched(at model.Timestamp, v any) bool {
	g.meta.Timestamp = at
	return g.matchesPoison != nil && g.matchesPoison(&g.meta, reflect.ValueOf(v))
}

// Enter is [Op.Enter] for user code whose failure makes *v a candidate for quarantine.
func (g *QuarantineGate) Enter(at model.Timestamp, v any) {
	g.meta.Timestamp, g.element = at, v
	g.op.Enter(&g.meta, v)
}

// A readerQuarantineGate is the QuarantineGate of a source's reader. It implements stamping.Gate.
type readerQuarantineGate struct{ *QuarantineGate }

func (g readerQuarantineGate) Admit(v any) bool {
	if g.QuarantineIfMatched(model.NoTimestamp, v) {
		g.op.Counts.Read++
		return false
	}
	g.Enter(model.NoTimestamp, v)
	return true
}

func (g readerQuarantineGate) Leave() { g.op.task.cursor.op = nil }
