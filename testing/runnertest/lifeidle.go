package runnertest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// This file has the life of a job whose partitions are idle whenever something happens to it. Its events arrive in order, so
// none may be late.

const (
	idleTimeout       = 100 * time.Millisecond
	idleWindowSeconds = 10
)

// A topic is a source of several feeds, which become idle.
type topic []*feed

func newTopic(partitions int) (t topic) {
	for range partitions {
		t = append(t, new(feed))
	}
	return t
}

func (topic) Bounded() bool            { return false }
func (topic) IdleAfter() time.Duration { return idleTimeout }

func (t topic) Splits(context.Context, int) (splits []source.Split, _ error) {
	for i := range t {
		splits = append(splits, source.Split{ID: strconv.Itoa(i), Position: splitAt(0).Position})
	}
	return splits, nil
}

func (t topic) Open(ctx context.Context, s source.Split) (source.Reader[row], error) {
	partition, err := strconv.Atoi(s.ID)
	if err != nil {
		return nil, err
	}
	r, err := t[partition].Open(ctx, s)
	return partitionReader{r, s.ID}, err
}

type partitionReader struct {
	source.Reader[row]
	id string
}

func (r partitionReader) Position() source.Split {
	return source.Split{ID: r.id, Position: r.Reader.Position().Position}
}

// An idleLife counts the events of one topic, and those of two topics together.
type idleLife struct {
	*life
	rng           *rand.Rand
	first, second topic
	// clock is the time of the latest event in seconds. The maps count events by the start of their window.
	clock                  int
	firstCounts, allCounts map[int]int

	// spare is a worker that can be lost, if the runner starts its workers separately.
	spare      runners.Job
	abortSpare context.CancelFunc
}

var idleLifeSteps = []struct {
	name string
	run  func(*idleLife)
}{
	{"a burst", func(l *idleLife) { l.addEvents() }},
	{"a lost worker", (*idleLife).loseWorker},
	{"a restart with a backlog", func(l *idleLife) {
		l.stop()
		l.addEvents()
		l.deploy()
	}},
	{"a kill", func(l *idleLife) {
		l.addEvents()
		l.kill()
		l.addEvents()
		l.deploy()
	}},
	{"a rescale", func(l *idleLife) {
		l.stop()
		l.parallelism = 3 - l.parallelism
		l.addEvents()
		l.deploy()
	}},
}

func checkIdleLife(t *testing.T, c LifeConfig, seed uint64) {
	l := &idleLife{life: newLife(t, nil, seed, c.Open(t)), rng: rand.New(rand.NewPCG(seed, 3)), first: newTopic(8), second: newTopic(1)}
	l.firstCounts = map[int]int{}
	l.allCounts = map[int]int{}
	l.build = l.pipeline
	l.parallelism = 2
	l.addEvents()
	l.deploy()
	l.awaitCounts(c, "the start", seed)
	hasSeparateWorkers := len(l.jobs) > 1

	for _, i := range l.rng.Perm(len(idleLifeSteps)) {
		step := idleLifeSteps[i]
		if hasSeparateWorkers && step.name == "a lost worker" {
			l.startSpareWorker()
		}
		time.Sleep(5 * idleTimeout) // any moment is valid, but idle partitions make a better test
		step.run(l)
		l.awaitCounts(c, step.name, seed)
	}
	l.stop()
}

func (l *idleLife) pipeline() *model.Pipeline {
	p := new(model.Pipeline)
	first := transforms.Read[row](p, l.first, model.Name("First"))
	second := transforms.Read[row](p, l.second, model.Name("Second"))
	l.write("FirstCounts", countPerWindow(first))

	// The idleness of the second topic must pass through a stage in between.
	l.write("AllCounts", countPerWindow(transforms.Flatten(first, transforms.Reshuffle(second))))
	return p
}

// countPerWindow relies on each event having the start of its window as its key.
func countPerWindow(events rows) rows {
	windows := model.WindowingStrategy{Windows: windowing.Fixed{Size: idleWindowSeconds * time.Second}}
	return transforms.CombinePerKey(transforms.Window(events, windows), transforms.Sum[int])
}

// addEvents adds 90 seconds of events. The partitions get very different shares.
func (l *idleLife) addEvents() {
	partitions := slices.Concat(l.first, l.second)
	busiest := l.rng.IntN(len(partitions))
	for range 90 {
		i := l.rng.IntN(len(partitions))
		if l.rng.IntN(2) == 0 {
			i = busiest
		}
		l.addEvent(i)
	}

	// Both topics end in the same window, because on a portable runner a whole source is never idle. They also end off its
	// bounds; see lifeInput.endBatch.
	for l.clock%idleWindowSeconds != 3 {
		l.addEvent(0)
	}
	l.addEvent(len(l.first))
	l.addEvent(0)
}

func (l *idleLife) addEvent(partition int) {
	l.clock++
	window := l.clock - l.clock%idleWindowSeconds
	slices.Concat(l.first, l.second)[partition].add(l.clock, fmt.Sprint(window, "=1"))
	l.allCounts[window]++
	if partition < len(l.first) {
		l.firstCounts[window]++
	}
}

// startSpareWorker leaves the job with two workers, of which one can be killed alone.
func (l *idleLife) startSpareWorker() {
	l.stop()
	l.parallelism = 1
	l.deploy()

	var ctx context.Context
	ctx, l.abortSpare = context.WithCancel(l.deploymentContext())
	l.Cleanup(l.abortSpare)
	jobs, err := l.start(ctx, Deployment{Build: l.build, Parallelism: 1, Logger: slog.New(slog.NewTextHandler(&l.log, nil))})
	if err != nil {
		l.fail("a second worker did not start: %v", err)
	}
	l.spare = jobs[0]
}

// loseWorker adds events while some partitions have no reader.
func (l *idleLife) loseWorker() {
	if l.spare == nil {
		l.kill()
		l.addEvents()
		l.deploy()
		return
	}
	l.abortSpare()
	<-l.spare.Done()
	l.addEvents()
}

func (l *idleLife) awaitCounts(c LifeConfig, step string, seed uint64) {
	want := results{"FirstCounts": l.closedWindows(l.firstCounts), "AllCounts": l.closedWindows(l.allCounts)}
	isFinal := func() bool { // a wrong count is never corrected
		got := l.results()
		for name := range want {
			if len(subtractRows(got[name], want[name])) > 0 {
				return true
			}
		}
		return got.diff(want) == ""
	}
	err := l.poll(cmp.Or(c.Timeout, defaultStepTimeout), isFinal)
	if diff := l.results().diff(want); diff != "" {
		l.fail("after %s, the counts are wrong (seed %d, error %v):%s", step, seed, err, diff)
	}
}

// closedWindows formats counts as a store does.
func (l *idleLife) closedWindows(counts map[int]int) string {
	var words []string
	for window, count := range counts {
		if window+idleWindowSeconds <= l.clock {
			words = append(words, formatRow(model.KVOf(strconv.Itoa(window), count)))
		}
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}
