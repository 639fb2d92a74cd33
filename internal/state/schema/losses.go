package schema

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/model/coder"
)

// A DiscardedField is a field of stored values that an upgrade discards.
type DiscardedField struct {
	// In names the part of the state that contains the field. It is empty if the field belongs to the state's value
	// itself.
	In string
	coder.Loss
}

// DiscardedFields lists the fields lost between the last stored schema and the current one. It excludes losses from earlier
// upgrades and fields of the engine's own structs.
func DiscardedFields(last, current *Schema) (lost []DiscardedField) {
	add := func(in string, stored, now *coder.Schema) {
		for _, l := range coder.Losses(stored, now) {
			lost = append(lost, DiscardedField{in, l})
		}
	}
	if len(current.Cells)+len(current.Timers) == 0 { // skip stateful DoFns, whose value schema describes the engine's own structs
		add("", last.Value, current.Value)
	}
	add("the values emitted last", last.EmittedPanes, current.EmittedPanes)
	for _, c := range current.Cells {
		i := slices.IndexFunc(last.Cells, func(previous StateCellSchema) bool { return previous.Name == c.Name })
		if i < 0 {
			continue
		}
		for _, oldType := range last.Cells[i].Types {
			if j := slices.IndexFunc(c.Types, func(t binding.TypeSpec) bool { return t.Role == oldType.Role }); j >= 0 {
				add(fmt.Sprintf("the %s %q", c.Kind, c.Name), oldType.Schema, c.Types[j].Schema)
			}
		}
	}
	return lost
}
