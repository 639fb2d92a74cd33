package transforms_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A keyValueStore applies changes by key.
type keyValueStore struct {
	mu   sync.Mutex
	rows map[string]string
}

func (s *keyValueStore) apply(c transforms.Change[order]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.Kind == transforms.Delete {
		delete(s.rows, c.Old.Key)
	} else {
		s.rows[c.New.Key] = fmt.Sprint(c.New.Value)
	}
}

// Each guest moves to the next seat before that seat's guest has left it.
func TestChangesOfARekeyedTableCanBeAppliedByKey(t *testing.T) {
	const guests = 100
	for name, table := range map[string]func(model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]]{
		"global window": func(c model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]] {
			return transforms.Table(c)
		},
		"fixed windows": func(c model.PCollection[model.KV[int, int]]) model.PCollection[model.KV[int, int]] {
			return transforms.LatestPerKey(transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}, Lateness: time.Hour, Panes: model.Retracting}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var p model.Pipeline
			seats, want := streamtest.NewStream[model.KV[int, int]](&p), map[string]string{}
			for guest := range guests {
				seats.Add(second, model.KVOf(guest, guest))
			}
			seats.Watermark(100 * second)
			for guest := range guests {
				seats.Add(2*second, model.KVOf(guest, guest+1))
				want[fmt.Sprint(guest+1)] = fmt.Sprint(guest)
			}
			bySeat := transforms.Map(table(seats.End()), func(kv model.KV[int, int]) order { return buy(fmt.Sprint(kv.Value), kv.Key) })
			store := keyValueStore{rows: map[string]string{}}
			transforms.ForEach(transforms.Changes(bySeat), store.apply)
			streamtest.Run(t, &p, streamtest.Parallelism(3))
			wantAll(t, "store", store.rows, want)
		})
	}
}

// Initially every owner has a locker, which may be shared. After an upgrade that changes the value of each row, owner 1
// stays, the other odd-numbered owners leave, and the even-numbered owners move.
func TestRetractionsMatchRowsComputedBeforeAnUpgrade(t *testing.T) {
	for _, lockers := range []int{owners, 4, 1} {
		t.Run(fmt.Sprint(lockers, " lockers"), func(t *testing.T) {
			dir := t.TempDir()
			var database, latest fakeDatabaseTable
			var topic upsertLogSink
			run := func(version int) error {
				var p model.Pipeline
				stop := make(chan struct{})
				lockerOf := transforms.Map(transforms.Read(&p, source.Source[int](&ownerSequenceSource{waits: version == 0})), func(i int) model.KV[int, int] {
					if i == owners-1 {
						close(stop)
					}
					switch owner := i % owners; {
					case i < owners || owner == 1:
						return model.KVOf(owner, owner%lockers)
					case owner%2 == 0:
						return model.KVOf(owner, 100+owner)
					default:
						return model.KVOf(owner, -1)
					}
				})
				taken := transforms.Filter(transforms.Table(lockerOf), func(kv model.KV[int, int]) bool { return kv.Value >= 0 })
				byLocker := transforms.Map(taken, func(kv model.KV[int, int]) order { return buy(fmt.Sprint(kv.Value), 1000*version+kv.Key) })
				transforms.Write(byLocker, &topic, model.Name("topic"))
				transforms.Write(transforms.Changes(byLocker), &database, model.Name("database"))
				transforms.Write(transforms.Changes(transforms.LatestRow(byLocker)), &latest, model.Name("latest"))
				_, err := direct.Runner{Parallelism: 2, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}.Run(t.Context(), &p)
				return err
			}
			if err := run(0); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			if err := run(1); err != nil {
				t.Fatal(err)
			}
			want := map[string]string{fmt.Sprint(1 % lockers): "1001"}
			for owner := 0; owner < owners; owner += 2 {
				want[fmt.Sprint(100+owner)] = fmt.Sprint(1000 + owner)
			}
			wantAll(t, "topic", kept(topic.log), want)
			wantAll(t, "database", kept(database.log), want)
			wantAll(t, "output of LatestRow", kept(latest.log), want)
		})
	}
}

// With KeepsKeys, Changes uses the stateless plan that earlier releases used for every input.
func TestChangesResumesFromACheckpointWithoutItsState(t *testing.T) {
	dir, store := t.TempDir(), keyValueStore{rows: map[string]string{}}
	run := func(stops bool, opts ...model.Option) error {
		var p model.Pipeline
		stop := make(chan struct{})
		seats := transforms.Map(transforms.Read(&p, source.Source[int](&ownerSequenceSource{waits: stops})), func(i int) model.KV[int, int] {
			if i == owners-1 {
				close(stop)
			}
			return model.KVOf(i%owners, i%owners+i/owners)
		})
		bySeat := transforms.Map(transforms.Table(seats), func(kv model.KV[int, int]) order { return buy(fmt.Sprint(kv.Value), kv.Key) }, opts...)
		transforms.ForEach(transforms.Changes(bySeat), store.apply)
		_, err := direct.Runner{Parallelism: 2, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}}.Run(t.Context(), &p)
		return err
	}
	if err := run(true, transforms.KeepsKeys()); !errors.Is(err, runners.ErrStopped) {
		t.Fatal(err)
	}
	if err := run(false); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{}
	for guest := range owners {
		want[fmt.Sprint(guest+1)] = fmt.Sprint(guest)
	}
	wantAll(t, "store", store.rows, want)
}
