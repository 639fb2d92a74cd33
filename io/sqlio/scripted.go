package sqlio

import (
	"reflect"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
)

// ScriptedOutput implements [scripted.OutputSink].
func (s *typedSink[T]) ScriptedOutput() (scripted.Output, error) { return s.database.scriptedOutput() }

//go:noinline
func (d *database) scriptedOutput() (scripted.Output, error) {
	out := scripted.Output{Name: d.name}
	out.Encode = func(_ *model.Meta, element any) (*scripted.Record, error) { return nil, d.checkScripted(element) }
	u := d.upserter
	if u == nil { // only the user's function knows what becomes of an element
		return out, nil
	}
	out.Type = u.row.Type
	out.FieldTag = "db"
	out.Rows = func(element any) (removed, added any) {
		if d.isChangelog {
			removed = d.rowOf(element, oldSide).row
		}
		return removed, d.rowOf(element, newSide).row
	}

	keys, err := u.keyReader()
	if err != nil || len(u.keyColumns) == 0 {
		return out, err
	}
	out.Key, out.KeyColumns = keys.keyOf, u.keyColumns
	return out, nil
}

// ScriptedInputs implements [scripted.InputSource]. A test adds each load as one map.
func (s *lookupSource[K, T]) ScriptedInputs() []scripted.Input {
	return []scripted.Input{{Name: s.table, Type: reflect.TypeOf(map[K]T(nil)), FollowsClock: true}}
}
