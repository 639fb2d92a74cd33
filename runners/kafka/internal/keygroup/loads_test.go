package keygroup

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

// A numberLog is an unbounded source of the numbers below its size. Each split has ten of them, or all if isOneSplit is set.
type numberLog struct {
	size, perRead int
	isOneSplit    bool
}

func (*numberLog) Bounded() bool               { return false }
func (*numberLog) RefreshEvery() time.Duration { return time.Hour }

func (l *numberLog) Splits(ctx context.Context, _ int) ([]source.Split, error) {
	return l.NewSplits(ctx, nil)
}

func (l *numberLog) NewSplits(context.Context, func(string) bool) (splits []source.Split, _ error) {
	for first := 0; first < l.size; first = l.endOf(first) {
		splits = append(splits, source.Split{ID: strconv.Itoa(first), Position: []byte("0")})
	}
	return splits, nil
}

func (l *numberLog) endOf(first int) int {
	if l.isOneSplit {
		return l.size
	}
	return min(l.size, first+10)
}

func (l *numberLog) Open(_ context.Context, s source.Split) (source.Reader[model.KV[int, int]], error) {
	r := &numberLogReader{log: l}
	_, err := fmt.Sscan(s.ID+" "+string(s.Position), &r.first, &r.done)
	return r, err
}

type numberLogReader struct {
	log         *numberLog
	first, done int
}

func (r *numberLogReader) Read(_ context.Context, most int, emit func(*model.KV[int, int], model.Timestamp)) (source.Status, error) {
	for range min(most, r.log.perRead, int(r.Progress().Total)-r.done) {
		emit(&model.KV[int, int]{Key: r.first + r.done}, 0)
		r.done++
	}
	return source.Status{ResumeAfter: time.Millisecond}, nil
}

func (r *numberLogReader) Position() source.Split {
	return source.Split{ID: strconv.Itoa(r.first), Position: []byte(strconv.Itoa(r.done))}
}

func (r *numberLogReader) Progress() source.Progress {
	return source.Progress{Done: int64(r.done), Total: int64(r.log.endOf(r.first) - r.first)}
}

func (r *numberLogReader) CaughtUp() (time.Duration, bool) {
	return 0, int64(r.done) == r.Progress().Total
}
func (*numberLogReader) Watermark() model.Timestamp { return 0 }
func (*numberLogReader) Close() error               { return nil }

// A lookupApplication runs the key groups of a lookup in a random order, with their topics in memory.
type lookupApplication struct {
	t          *testing.T
	random     *rand.Rand
	plan       *Plan
	now        time.Time
	groups     [3]*Group
	partitions [3][][]byte
	changelogs [3][]changelog.Record
	found      map[int]bool
	isSaving   bool
}

func newLookupApplication(t *testing.T, seed uint64) *lookupApplication {
	return &lookupApplication{t: t, random: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0), found: map[int]bool{}}
}

func startLookups(t *testing.T, seed uint64, keys, table *numberLog) *lookupApplication {
	a := newLookupApplication(t, seed)
	var p model.Pipeline
	side := transforms.AsMap(transforms.Table(transforms.Read[model.KV[int, int]](&p, table)))
	shuffled := transforms.Reshuffle(transforms.Read[model.KV[int, int]](&p, keys))
	transforms.MapWith(shuffled, side, func(kv model.KV[int, int], table transforms.MapView[int, int]) int {
		if _, a.found[kv.Key] = table.Get(kv.Key); !a.found[kv.Key] {
			t.Errorf("seed %d: the table lacks key %d", seed, kv.Key)
		}
		return 0
	})
	a.deploy(&p)
	return a
}

// deploy opens all key groups with a pipeline.
func (a *lookupApplication) deploy(p *model.Pipeline) {
	job, err := NewJob(p, len(a.groups), func(*model.Node) bool { return false })
	a.check(err)
	a.plan = &Plan{Job: job, Versions: []*versions.Version{{}}, Log: slog.New(slog.DiscardHandler)}
	a.reopen(0, 1, 2)
}

func (a *lookupApplication) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// reopen restores key groups from their changelogs.
func (a *lookupApplication) reopen(groups ...int) {
	for _, i := range groups {
		var r changelog.Reader
		for offset, record := range a.changelogs[i] {
			a.check(r.ReplayRecord(int64(offset), record))
		}
		saved, err := r.TakeRecoveredState(nil)
		a.check(err)
		host := Host{Context: a.t.Context(), Enter: func(int) {}, Taken: func(int, int64) {}, Clock: func() time.Time { return a.now }}
		host.ReadsNoInput = a.isSaving
		a.groups[i], err = Open(a.plan, host, i, saved)
		a.check(err)
	}
}

func (a *lookupApplication) run(steps int) {
	for range steps {
		a.now = a.now.Add(10 * time.Millisecond)
		now := model.TimestampOf(a.now)
		g := a.groups[a.random.IntN(len(a.groups))]
		switch action := a.random.IntN(10); {
		case action == 0 && !a.isSaving:
			a.check(g.Read(now))
		case action == 1:
			a.commit(g, now)
		case g.Next() < int64(len(a.partitions[g.index])):
			a.check(g.ProcessRecordAt(g.Next(), a.partitions[g.index][g.Next()], now))
		}
	}
}

func (a *lookupApplication) commit(g *Group, now model.Timestamp) {
	if isDirty, _ := g.HasUncommittedChanges(); !isDirty {
		return
	}
	batch, err := g.TakeCommitBatch(CommitBatchOptions{Now: now})
	if a.check(err); batch == nil {
		return
	}
	a.changelogs[g.index] = append(a.changelogs[g.index], batch.Log...)
	for to, records := range batch.Sent {
		a.partitions[to] = append(a.partitions[to], records...)
		a.partitions[to] = append(a.partitions[to], a.plan.BroadcastRecords(nil, []*CommitBatch{batch}, false)...)
	}
	a.check(g.NotifyCommitted(false))
}

func TestABacklogWaitsUntilItsTableHasCaughtUp(t *testing.T) {
	for seed := range thorough.Size[uint64](10, 40) {
		keys, table := &numberLog{size: 5, perRead: 100}, &numberLog{size: 5, perRead: 1}
		a := startLookups(t, seed, keys, table)
		for range 4 {
			a.run(a.random.IntN(1000)) // the load may be at any step
			keys.size += 8
			table.size += 8
			a.reopen(0, 1, 2)
		}
		if a.run(5000); len(a.found) != keys.size {
			t.Errorf("seed %d: %d of %d keys were looked up", seed, len(a.found), keys.size)
		}
	}
}

func TestRunningKeyGroupsWaitForTheTableOfOneThatHasMoved(t *testing.T) {
	for seed := range uint64(20) {
		keys, table := &numberLog{size: 5, perRead: 1, isOneSplit: true}, &numberLog{size: 5, perRead: 1, isOneSplit: true}
		a := startLookups(t, seed, keys, table)
		a.run(2000)
		keys.size, table.size = 20, 20
		for i, g := range a.groups {
			for _, s := range g.stages {
				if s.reader != nil && len(s.reader.splits) > 0 {
					a.reopen(i)
				}
			}
		}
		if a.run(4000); len(a.found) != keys.size {
			t.Errorf("seed %d: %d of %d keys were looked up", seed, len(a.found), keys.size)
		}
	}
}

func TestASavingWorkerLooksUpTheElementsInFlight(t *testing.T) {
	keys, table := &numberLog{size: 5, perRead: 100, isOneSplit: true}, &numberLog{size: 9, perRead: 1}
	a := startLookups(t, 1, keys, table)
	a.run(2000)

	keys.size = 9
	a.now = a.now.Add(time.Second)
	for _, g := range a.groups {
		a.check(g.Read(model.TimestampOf(a.now)))
		a.commit(g, model.TimestampOf(a.now))
	}

	a.isSaving = true
	a.reopen(0, 1, 2)
	if a.run(2000); len(a.found) != keys.size {
		t.Errorf("%d of %d keys were looked up", len(a.found), keys.size)
	}
}

func TestASavingWorkerDoesNotEndAnInterruptedLoad(t *testing.T) {
	for seed := range uint64(30) {
		keys, table := &numberLog{size: 5, perRead: 100}, &numberLog{size: 5, perRead: 1}
		a := startLookups(t, seed, keys, table)
		a.run(1000)
		keys.size, table.size = 13, 13
		a.reopen(0, 1, 2)
		a.run(a.random.IntN(400))

		for _, a.isSaving = range []bool{true, false} {
			a.reopen(0, 1, 2)
			a.run(2000)
		}
		if len(a.found) != keys.size {
			t.Errorf("seed %d: %d of %d keys were looked up", seed, len(a.found), keys.size)
		}
	}
}

func TestASourcePausesWhileItsTableLoads(t *testing.T) {
	keys, table := &numberLog{size: 20_000, perRead: 1000, isOneSplit: true}, &numberLog{size: 20_000, isOneSplit: true}
	a := startLookups(t, 1, keys, table)
	a.run(2000)
	for _, g := range a.groups {
		for _, s := range g.stages {
			if s.reader != nil && s.reader.saved.Elements > maxElementsAheadOfLoad {
				t.Errorf("%d elements wait for the table", s.reader.saved.Elements)
			}
		}
	}

	table.perRead = 10_000
	if a.run(8000); len(a.found) != keys.size {
		t.Errorf("%d of %d keys were looked up", len(a.found), keys.size)
	}
}

// Topics contain these values.
func TestStoredEpochsDoNotChange(t *testing.T) {
	frames := frame{loadedFrame, 1, 2, encodeEpoch(75)}.append(frame{kind: epochFrame, body: encodeEpoch(75)}.append(nil))
	got := fmt.Sprintf("%s %x", loadEpochValueName, frames)
	if want := "epoch 0d0500000000000000000000004b0d0600010002000000000000004b"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
