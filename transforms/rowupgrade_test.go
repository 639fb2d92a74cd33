package transforms_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// These are two versions of a row type. The second reorders the fields and adds one.
type (
	ownerV1 struct{ ID, Twice int }
	ownerV2 struct {
		Note      string
		Twice, ID int
	}
)

// An ownerDatabaseTable is a fake database table for rows of any type.
type ownerDatabaseTable[V any] struct {
	*fakeDatabaseTable
	id func(V) int
}

func (r ownerDatabaseTable[V]) Open(context.Context, sink.Shard) (sink.Writer[transforms.Change[model.KV[string, V]]], error) {
	return &ownerWriter[V]{id: r.id}, nil
}

type ownerWriter[V any] struct {
	fakeDatabaseWriter
	id func(V) int
}

func (w *ownerWriter[V]) Write(ctx context.Context, c *transforms.Change[model.KV[string, V]], m *model.Meta) error {
	return w.fakeDatabaseWriter.Write(ctx, &transforms.Change[order]{Kind: c.Kind, Old: buy(c.Old.Key, 0), New: buy(c.New.Key, w.id(c.New.Value))}, m)
}

// owners is the number of owners. They all start in one locker, and then all but the second move to their own lockers.
const owners = 40

// ownerSequenceSource is both a source and its reader. It emits two numbers per owner, with timestamps one second apart. If waits is
// set, it stalls after the first half.
type ownerSequenceSource struct {
	waits bool
	next  int
}

func (*ownerSequenceSource) Bounded() bool { return true }
func (*ownerSequenceSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{new(ownerSequenceSource).Position()}, nil
}
func (r *ownerSequenceSource) Position() source.Split {
	return source.Split{ID: "all", Position: []byte{byte(r.next)}}
}
func (r *ownerSequenceSource) Watermark() model.Timestamp { return model.Timestamp(r.next) * second }
func (*ownerSequenceSource) Progress() source.Progress    { return source.Progress{} }
func (*ownerSequenceSource) Close() error                 { return nil }

func (r *ownerSequenceSource) Open(_ context.Context, s source.Split) (source.Reader[int], error) {
	return &ownerSequenceSource{r.waits, int(s.Position[0])}, nil
}

func (r *ownerSequenceSource) Read(_ context.Context, _ int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if r.waits && r.next == owners {
		return source.Status{ResumeAfter: time.Millisecond}, nil
	}
	i, at := r.next, r.Watermark()
	r.next++
	emit(&i, at)
	return source.Status{Done: r.next == 2*owners}, nil
}

// mirrorOwners runs the job to completion or, if stops is set, until all owners have arrived.
func mirrorOwners[V any](t *testing.T, dir string, db *fakeDatabaseTable, stops bool, row func(id int) V, id func(V) int) error {
	var p model.Pipeline
	stop := make(chan struct{})
	inOrder := transforms.Read(&p, source.Source[int](&ownerSequenceSource{waits: stops}))
	lockerOf := transforms.Map(inOrder, func(i int) model.KV[int, int] {
		if i == owners-1 && stops {
			close(stop)
		}
		if i < owners || i == owners+1 {
			return model.KVOf(i%owners, -1)
		}
		return model.KVOf(i-owners, i-owners)
	})
	byLocker := transforms.Map(transforms.Table(lockerOf, model.Name("lockers")), func(kv model.KV[int, int]) model.KV[string, V] {
		return model.KVOf(fmt.Sprint("locker", kv.Value), row(kv.Key))
	})
	transforms.Write(transforms.Changes(byLocker, model.Name("log")), ownerDatabaseTable[V]{db, id}, model.Name("db"))
	_, err := direct.Runner{Parallelism: 2, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}.Run(t.Context(), &p)
	return err
}

func firstOwners(t *testing.T) (dir string, db *fakeDatabaseTable) {
	dir, db = t.TempDir(), new(fakeDatabaseTable)
	err := mirrorOwners(t, dir, db, true, func(id int) ownerV1 { return ownerV1{id, 2 * id} }, func(o ownerV1) int { return o.ID })
	if !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	return dir, db
}

func TestRememberedRowsFollowTheirType(t *testing.T) {
	dir, db := firstOwners(t)
	if err := mirrorOwners(t, dir, db, false, func(id int) ownerV2 { return ownerV2{"", 2 * id, id} }, func(o ownerV2) int { return o.ID }); err != nil {
		t.Fatal(err)
	}
	wantAll(t, "database", kept(db.log), finalLockers())
}

func finalLockers() map[string]string {
	want := map[string]string{"locker-1": "1"}
	for id := range owners {
		if id != 1 {
			want[fmt.Sprint("locker", id)] = fmt.Sprint(id)
		}
	}
	return want
}

func TestRememberedRowsOfAnUnfitTypeAreRejected(t *testing.T) {
	dir, db := firstOwners(t)
	err := mirrorOwners(t, dir, db, false, func(id int) int { return id }, func(id int) int { return id })
	if err == nil || !strings.Contains(err.Error(), "cannot be converted to the new type") {
		t.Error(err)
	}
}

func TestRememberedRowsOfAKeyCanLoseAField(t *testing.T) {
	type onlyID struct{ ID int }
	dir, db := firstOwners(t)
	err := mirrorOwners(t, dir, db, false, func(id int) onlyID { return onlyID{id} }, func(o onlyID) int { return o.ID })
	if err != nil {
		t.Fatal(err)
	}
	wantAll(t, "database", kept(db.log), finalLockers())
}

// An emptyStallingSource is a source that emits nothing. It stalls if waits is set, and otherwise finishes immediately.
type emptyStallingSource struct{ ownerSequenceSource }

func (l *emptyStallingSource) Open(context.Context, source.Split) (source.Reader[int], error) {
	return &emptyStallingSource{l.ownerSequenceSource}, nil
}

func (l *emptyStallingSource) Read(context.Context, int, func(*int, model.Timestamp)) (source.Status, error) {
	if l.waits {
		return source.Status{ResumeAfter: time.Millisecond}, nil
	}
	return source.Status{Done: true}, nil
}

// The values have no fields, so the state's types do not reveal that an input was removed. That input's deletions are
// still buffered, waiting for the other inputs.
func TestACoGroupOfExpiringTablesLosesAnInputOnlyByARebuild(t *testing.T) {
	type none = struct{}
	dir := t.TempDir()
	run := func(inputs int, stops, forbid bool) error {
		var p model.Pipeline
		stop := make(chan struct{})
		present := func(name string, from source.Source[int]) model.PCollection[model.KV[int, none]] {
			return transforms.ExpiringTable(transforms.Map(transforms.Read(&p, from, model.Name(name)), func(i int) model.KV[int, none] {
				if i == owners-1 && stops {
					close(stop)
				}
				return model.KVOf(i, none{})
			}), time.Second, model.Name(name+" rows"))
		}
		slow, fast := present("slow", &emptyStallingSource{ownerSequenceSource{waits: stops}}), present("fast", &ownerSequenceSource{waits: stops})
		if inputs == 4 {
			transforms.CoGroup4(slow, slow, slow, fast, func(int, []none, []none, []none, []none, func(int)) {}, model.Name("all"))
		} else {
			transforms.CoGroup3(slow, slow, slow, func(int, []none, []none, []none, func(int)) {}, model.Name("all"))
		}
		_, err := direct.Runner{Parallelism: 2, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour, ForbidRebuild: forbid}}.Run(t.Context(), &p)
		return err
	}
	if err := run(4, true, false); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if err := run(3, false, true); err == nil || !strings.Contains(err.Error(), "rebuilds are forbidden") {
		t.Errorf("with three inputs: %v", err)
	}
	if err := run(3, false, false); err != nil {
		t.Errorf("with a rebuild: %v", err)
	}
}
