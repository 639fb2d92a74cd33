package checkpoint

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/util/durable"
)

// A crashImage is a disk image after a crash, with the checkpoints that recovery may find on it.
type crashImage struct {
	mem    *vfs.MemFS
	at     op
	points []expectedCheckpoint
}

// A crashRecorder applies a sequence of changes, checkpoints and restarts to a state directory. At each disk operation, it
// records three crash images: one with only synced data, one with all data, and one with part of the unsynced data.
type crashRecorder struct {
	rand    *rand.Rand
	luck    *rand.Rand // a separate generator for crash images, which are also taken during Pebble compactions
	disk    *disk
	store   *Store
	state   state               // includes all applied changes
	durable expectedCheckpoint  // the last committed checkpoint
	trying  *expectedCheckpoint // the checkpoint being committed, if any
	wrecks  []crashImage
}

func (j *crashRecorder) points() []expectedCheckpoint {
	ps := []expectedCheckpoint{j.durable}
	if j.trying != nil {
		ps = append(ps, *j.trying)
	}
	return ps
}

func (j *crashRecorder) note(o op) error {
	percents := []int{0, 40}
	if len(j.wrecks)%5 == 0 {
		percents = append(percents, 100)
	}
	for _, percent := range percents {
		cfg := vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: j.luck}
		j.wrecks = append(j.wrecks, crashImage{j.disk.mem.CrashClone(cfg), o, j.points()})
	}
	return nil
}

func (j *crashRecorder) open() (err error) {
	j.store, err = recoversTo(j.disk, j.durable)
	j.state = maps.Clone(j.durable.want)
	return err
}

func (j *crashRecorder) commit(savepoint string) error {
	id := j.store.NextID() + uint64(j.rand.IntN(2))
	trying := &expectedCheckpoint{id, maps.Clone(j.state)}
	j.disk.between(func() { j.trying = trying })
	if err := j.store.Commit(&Manifest{ID: id, Savepoint: savepoint}); err != nil {
		return err
	}
	j.disk.between(func() { j.durable, j.trying = *trying, nil })
	return nil
}

// runRandomSteps runs the given number of random steps on a new state directory.
func runRandomSteps(seed uint64, steps int, lie func(*disk, op) bool) (*crashRecorder, error) {
	j := &crashRecorder{rand: rand.New(rand.NewPCG(seed, 1)), luck: rand.New(rand.NewPCG(seed, 2)), durable: expectedCheckpoint{0, state{}}}
	j.disk = newDisk(vfs.NewCrashableMem())
	j.disk.before = j.note
	if lie != nil {
		j.disk.lie = func(o op) bool { return lie(j.disk, o) }
	}
	if err := j.open(); err != nil {
		return j, err
	}
	for i := range steps {
		for range j.rand.IntN(4) {
			c := randomChanges(j.rand)
			if err := j.store.Apply(c); err != nil {
				return j, err
			}
			j.state.apply(c)
			if j.rand.IntN(3) == 0 {
				if got, err := read(j.store); err != nil || !maps.Equal(got, j.state) {
					return j, fmt.Errorf("what was applied reads as %v instead of %v: %v", sorted(got), sorted(j.state), err)
				}
			}
		}
		savepoint := ""
		if i == 1 {
			savepoint = "before"
		}
		if err := j.commit(savepoint); err != nil {
			return j, err
		}
		if j.rand.IntN(4) == 0 {
			if err := j.store.Close(); err != nil {
				return j, err
			}
			if err := j.open(); err != nil {
				return j, err
			}
		}
	}
	return j, j.store.Close()
}

// inspect checks that the crash image recovers to the last durable checkpoint or the pending one.
func (w crashImage) inspect() error {
	s, err := recoversTo(w.mem, w.points...)
	if s != nil {
		err = errors.Join(err, s.Close())
	}
	if err != nil {
		return fmt.Errorf("after a crash before %s of %s: %w", w.at.kind, w.at.path, err)
	}
	return nil
}

// repair recovers from the crash image and resumes. It returns the images that further crashes would leave.
func (w crashImage) repair(r *rand.Rand) ([]crashImage, error) {
	j := &crashRecorder{rand: r, disk: newDisk(w.mem)}
	luck := rand.New(rand.NewPCG(r.Uint64(), 3))
	var wrecks []crashImage
	recovered := false
	j.disk.before = func(o op) error {
		cfg := vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: luck}
		points := w.points
		if recovered {
			points = j.points()
		}
		wrecks = append(wrecks, crashImage{w.mem.CrashClone(cfg), o, points})
		return nil
	}
	s, err := recoversTo(j.disk, w.points...)
	if err != nil {
		return nil, err
	}
	j.disk.between(func() {
		j.durable, recovered = expectedCheckpoint{0, state{}}, true
		for _, p := range w.points {
			if s.Recovered() != nil && p.id == s.Recovered().ID {
				j.durable = p
			}
		}
	})
	j.store, j.state = s, maps.Clone(j.durable.want)
	c := randomChanges(r)
	j.state.apply(c)
	if err := errors.Join(s.Apply(c), j.commit(""), s.Close()); err != nil {
		return nil, err
	}
	return wrecks, crashImage{w.mem, op{"nothing", ""}, j.points()}.inspect()
}

func TestCrashLeavesTheNewestOrThePendingCheckpoint(t *testing.T) {
	seeds := uint64(2)
	if thorough.Quick() {
		seeds = 1
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			j, err := runRandomSteps(seed, 6, nil)
			if err != nil {
				t.Fatal(err)
			}
			for i, w := range j.wrecks {
				if err := w.inspect(); err != nil {
					t.Fatal(err)
				}
				if i%29 != 0 {
					continue
				}
				again, err := w.repair(j.rand)
				if err != nil {
					t.Fatalf("resuming after a crash before %s of %s: %v", w.at.kind, w.at.path, err)
				}
				for _, w := range again {
					if err := w.inspect(); err != nil {
						t.Fatalf("after a crash during recovery: %v", err)
					}
				}
			}
			t.Logf("%d crashes", len(j.wrecks))
		})
	}
}

// injectedBugs lists bugs that the test must detect. The file system simulates each one by not doing what the store
// requests.
var injectedBugs = []struct {
	name string
	lie  func(d *disk, o op) bool
}{
	{"the manifest is renamed into place before it is synced", func(_ *disk, o op) bool {
		return o.kind == "sync" && path.Base(o.path) == manifestFileName
	}},
	{"the directory of the new checkpoint is not synced", func(_ *disk, o op) bool {
		return o.kind == "sync" && path.Base(path.Dir(o.path)) == checkpointsDirName
	}},
	{"the rename is not synced", func(_ *disk, o op) bool {
		return o.kind == "sync" && path.Base(o.path) == checkpointsDirName
	}},
	{"tables are not synced", func(_ *disk, o op) bool {
		return o.kind == "sync" && path.Base(path.Dir(o.path)) == stagedDirName
	}},
	{"the state directory is not synced", func(_ *disk, o op) bool {
		return o.kind == "sync" && o.path == stateDir
	}},
	{"the parent of the state directory is not synced", func(_ *disk, o op) bool {
		return o.kind == "sync" && o.path == path.Dir(stateDir)
	}},
	{"old checkpoints are deleted before the rename", func(d *disk, o op) bool {
		dir := path.Dir(o.path)
		if o.kind == "rename" && path.Base(dir) == checkpointsDirName && !strings.HasSuffix(o.path, deletedSuffix) {
			names, _ := d.mem.List(dir)
			for _, n := range names {
				if !strings.HasSuffix(n, tmpSuffix) {
					_ = d.mem.RemoveAll(path.Join(dir, n))
				}
			}
			_ = durable.Sync(d.mem.OpenDir(dir))
			_ = d.before(o)
		}
		return false
	}},
}

func TestMutationsAreDetected(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it tests the crash test with each injected bug")
	for _, p := range injectedBugs {
		t.Run(p.name, func(t *testing.T) {
			for seed := range uint64(4) {
				j, err := runRandomSteps(seed, 4, p.lie)
				for _, w := range j.wrecks {
					if err == nil {
						err = w.inspect()
					}
				}
				if err != nil {
					t.Log(strings.SplitN(err.Error(), "\n", 2)[0])
					return
				}
			}
			t.Error("no crash exposed the injected bug")
		})
	}
}
