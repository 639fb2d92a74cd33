package simulate

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// withPoison returns a pipeline whose user code fails on the elements 5, 16 and 27, each in a different transform. If
// clean is true, the input omits those elements.
func withPoison(clean bool) func(*model.Pipeline) {
	failAt := func(bad int) func(context.Context, int) (int, error) {
		return func(_ context.Context, v int) (int, error) {
			if v == bad {
				return 0, errors.New("poison")
			}
			return v, nil
		}
	}
	return func(p *model.Pipeline) {
		var stream Stream[int]
		for v := range 36 {
			if !clean || v%11 != 5 {
				stream.Events = append(stream.Events, At(model.Timestamp(v*1000), v))
			}
		}
		c := transforms.TryMap(transforms.Read(p, stream), failAt(5))
		c = transforms.Async(transforms.Reshuffle(c), transforms.Calls{AtOnce: 4}, failAt(16))
		c = transforms.Window(transforms.TryMap(c, failAt(27)), model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Millisecond}})
		Output(transforms.Count(c))
	}
}

func TestPoisonIsQuarantinedOnceInEverySchedule(t *testing.T) {
	c := &simulation{build: withPoison(true)}
	if err := c.runBaseline(); err != nil {
		t.Fatal(err)
	}
	for seed := range thorough.Size[uint64](10, 60) {
		s, disk := generateSchedule(seed, 3*c.steps, false), newPersistentStorage()
		var l *process
		for n, ended := 0, false; !ended; n++ {
			before := l
			if l = newProcess(n, s, disk, 0, nil); before != nil {
				l.elapsed, l.clockOffset = before.elapsed, before.clockOffset
			}
			l.quarantineAfter = 1
			err := l.run(withPoison(false), true)
			if err != nil && !l.mayFail() && !errors.Is(err, errInjectedFailure) { // a failure injected during the restart delay ends the job
				t.Fatalf("seed %d: %v", seed, err)
			}
			disk, ended = l.finalDisk(), err == nil
		}
		left := disk.mem.CrashClone(vfs.CrashCloneCfg{})
		got, err := new(simulation).committedResults(left, l.outputs)
		if err = errors.Join(err, c.compareWithBaseline(got)); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if aside := quarantinedElements(t, left); !slices.Equal(aside, []int{5, 16, 27}) {
			t.Fatalf("seed %d: %v were quarantined", seed, aside)
		}
	}
}

func quarantinedElements(t *testing.T, fs vfs.FS) (elements []int) {
	const dir = stateDir + "/set-aside"
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := fs.Open(fs.PathJoin(dir, name))
		if err != nil || !strings.HasSuffix(name, ".jsonl") {
			t.Fatalf("unexpected or unreadable file %s: %v", name, err)
		}
		for d := json.NewDecoder(f); ; {
			var record struct{ Element int }
			if err := d.Decode(&record); err == io.EOF {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			elements = append(elements, record.Element)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(elements)
	return elements
}
