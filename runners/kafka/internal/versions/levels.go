package versions

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/model"
)

// A fingerprint covers the schemas of state and blocks, but a release may store new forms under the same schemas. A format
// level stands for such forms. An application has the highest level that any of its versions has needed.
//
// Invariant: a worker writes only while all members have its level, and only after the plans topic has that level. The level
// is part of the consumer group's protocol, so brokers enforce the first condition. A release rejects a record with a level
// that it does not know, so its workers cannot return later.

// formatLevels has a function for each level from 1, which reports whether a transform may write a form of that level. Only
// append to this list; see docs/internals/format-levels.md.
var formatLevels = []func(*model.Node) bool{
	// 1: SQL joins without their results, aggregates with tie-breakers or pending terms, optional columns, and failing rows.
	func(n *model.Node) bool { return plan.OperatorOf(n) != nil },
	// 2: side inputs in chunks, the epochs of their loads, and the differences of reloaded tables. See also spreadSourcesLevel.
	engine.HasSideInputs,
}

// unrecordedLevel is the level that release 7ced5bcc reads and writes, although it records none.
const unrecordedLevel = 1

// spreadSourcesLevel lets a source start at another key group than 0. That placement is optional, so it never raises the
// level of an existing application.
const spreadSourcesLevel = 2

// SpreadsSources reports whether a new source may start at any key group.
func (v *Version) SpreadsSources() bool { return v.Level >= spreadSourcesLevel }

// chooseInitialLevel adjusts the level of an application's first version, whose pipeline is p.
func (v *Version) chooseInitialLevel(p *model.Pipeline) {
	sources := 0
	for _, n := range p.Nodes() {
		if n.Class == model.Source {
			sources++
		}
	}
	if sources > 1 {
		v.Level = max(v.Level, spreadSourcesLevel)
	}
}

// levelOf returns the format level that p needs.
func levelOf(p *model.Pipeline) int {
	for i, mayWrite := range slices.Backward(formatLevels) {
		if slices.ContainsFunc(p.Nodes(), mayWrite) {
			return i + 1
		}
	}
	return 0
}

// inheritLevel adjusts the level of v to the state that the previous version has left.
func (v *Version) inheritLevel(last *Version) {
	v.Level = max(v.Level, last.Level)

	// Recording the level would exclude workers that can read all of the state.
	if v.Level == unrecordedLevel && last.Level == 0 && !last.predatesUnrecordedLevel() {
		v.Level = 0
	}
}

// predatesUnrecordedLevel reports whether a release before 7ced5bcc has written v.
func (v *Version) predatesUnrecordedLevel() bool { return v.Program == "" }

// protocolLevel returns the level in the consumer group protocol of the last version, or 0 for none.
func protocolLevel(all []*Version) int {
	last := all[len(all)-1]

	// Releases 7ced5bcc and eaefd6e8 share a protocol, and a running worker does not record its version again. A later record
	// of 7ced5bcc therefore does not prove that the workers of eaefd6e8 have left.
	if slices.ContainsFunc(all, (*Version).predatesUnrecordedLevel) {
		return max(last.Level, last.neededLevel)
	}
	return last.Level
}

// RaisesLevel reports whether recording the last version prevents the workers of an earlier release from starting.
func RaisesLevel(all []*Version) bool {
	return len(all) > 1 && all[len(all)-1].Level > all[len(all)-2].Level
}
