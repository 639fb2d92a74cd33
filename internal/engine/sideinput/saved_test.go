package sideinput

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/internal/engine/internal/operatortest"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// Older versions saved the side input watermarks without recording which windows had been released.
func TestOlderWatermarksOfSideInputs(t *testing.T) {
	type older struct {
		Main  model.Timestamp
		Sides []model.Timestamp
	}
	saved := &operatortest.SavedCells{Entries: map[string][]byte{}}
	open := func(d *backend.Store, progress reflect.Type) *backend.TaskCells {
		return backend.OpenTaskCells(d, backend.Declaration{Name: "watermarks", Codec: backend.PlainCodec(progress)}, backend.TaskKind{
			New: func() any { return reflect.New(progress).Interface() }, Replicated: true, Merge: mergeSideInputWatermarks,
		})
	}
	d := saved.Open()
	cell, _ := open(d, reflect.TypeFor[older]()).Window(model.GlobalWindow)
	*cell.V.(*older) = older{7, []model.Timestamp{8, 9}}
	saved.Save(t, d)

	d = saved.Open()
	now := open(d, reflect.TypeFor[sideProgress]())
	saved.Load(t, d)
	if got, want := now.Lookup(model.GlobalWindow).V, (&sideProgress{Main: 7, Sides: []model.Timestamp{8, 9}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
