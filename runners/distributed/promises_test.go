package distributed

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

// Output that disappears before its first commit is lost. The job reports that, and does not count it as committed.
func TestLostOutputFailsTheJob(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	for _, c := range []struct {
		name   string
		gone   sink.MissingOutputError
		allows bool
	}{
		{"the sink reports the output as lost", sink.MissingOutputError{Things: []string{"a"}, Lost: true}, false},
		{"missing at the first commit", sink.MissingOutputError{Things: []string{"a"}}, false},
		{"loss allowed", sink.MissingOutputError{Things: []string{"a"}, Lost: true}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p model.Pipeline
			l := ledger{gone: &c.gone}
			transforms.Write(buildUnboundedSums(&p, rand.New(rand.NewPCG(1, 1))), &l)
			rounds := 0
			_, err := story{alone: true, calm: true, allows: c.allows}.byLuck(t, &p, 1, func() bool { rounds++; return rounds > 2000 })
			switch {
			case l.asked == 0:
				t.Error("nothing was committed")
			case c.allows && err != nil:
				t.Error(err)
			case !c.allows && (err == nil || !strings.Contains(err.Error(), "is lost: allow the loss (-allow-dropped-state")):
				t.Errorf("got %v", err)
			}
		})
	}
}

// While commits fail, a job on Flink prepares only a bounded amount of sink output.
func TestPendingSinkOutputIsBounded(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	for seed := range thorough.Size[uint64](2, 4) { // seed 1 is the first seed that simulates Flink
		luck := rand.New(rand.NewPCG(seed, 1))
		f, l := newRandomFeed(luck, randomKVGenerator(luck)), ledger{refusals: 400}
		var p model.Pipeline
		f.endless, f.pause = true, 5*time.Minute
		transforms.Write(transforms.Map(numbers(&p, f), model.KV[string, int].String), &l)
		want := f.values()
		job, err := story{alone: true, calm: true, restarts: 1000}.byLuck(t, &p, seed, func() bool { return len(l.lines()) >= len(want) })
		if err != nil {
			t.Fatal(err)
		}
		slices.Sort(want)
		if got := slices.Sorted(slices.Values(l.lines())); !slices.Equal(got, want) {
			t.Errorf("seed %d: got %q, want %q", seed, got, want)
		}
		if first, last := l.refused[100], l.refused[399]; job.Flink && first != last {
			t.Errorf("seed %d: the sink prepared %d more entries while commits were failing", seed, last-first)
		}
	}
}

// Restored state records which output was missing at the first commit attempt.
func TestLostOutputIsLostAfterARestart(t *testing.T) {
	s := &sinkCommitter{committed: map[string]bool{}, commitNotAttempted: map[string]bool{"a": true, "b": true}, outputMissing: map[string]bool{}}
	s.recordFirstCommitAttempt([][]byte{[]byte("a"), []byte("b")}, []int{0}, lostOutputError{errors.New("it is gone")})
	s.recordFirstCommitAttempt([][]byte{[]byte("a"), []byte("b")}, []int{1}, errors.New("no answer"))
	state := [][]byte{s.encodeStoredCommittable([]byte("a")), s.encodeStoredCommittable([]byte("b"))}
	fresh, missed, others := new(sinkCommitter).classifyByCommitAttempt(state, []int{0, 1})
	if len(fresh) > 0 || !slices.Equal(missed, []int{0}) || !slices.Equal(others, []int{1}) {
		t.Errorf("got %d, %d, %d", fresh, missed, others)
	}
}

// nonReplayableSource is a source that cannot be replayed.
type nonReplayableSource struct{ *feed }

func (nonReplayableSource) Forgets() string { return "nobody keeps what it said" }

var _ source.Forgetful = nonReplayableSource{}

func TestGuarantees(t *testing.T) {
	endless := &feed{endless: true}
	for _, c := range []struct {
		name   string
		source source.Source[model.KV[string, int]]
		runner Runner
		want   runners.Level
	}{
		{"unbounded input", endless, Runner{}, runners.ExactlyOnce},
		{"non-replayable source", nonReplayableSource{endless}, Runner{}, runners.AtMostOnce},
		{"bounded input", &feed{}, Runner{}, runners.ExactlyOnce},
		{"Spark", &feed{}, Runner{Declared: SparkCapabilities()}, runners.AtLeastOnce},
		{"bounded input with retries", &feed{}, Runner{}.WithOption(optionRetries, 3), runners.AtLeastOnce},
		{"unbounded input with retries", endless, Runner{}.WithOption(optionRetries, 3), runners.ExactlyOnce},
	} {
		var p model.Pipeline
		transforms.Write(transforms.Map(transforms.Read(&p, c.source), model.KV[string, int].String), &ledger{})
		list, err := c.runner.Guarantees(&p)
		if err != nil || len(list) != 1 || list[0].Level != c.want {
			t.Errorf("%s: got %v, %v, want %s", c.name, list, err, c.want)
		}
	}
}

// With these options, two workers could hold the state of the same key.
func TestOptionsThatShareStateAreRejected(t *testing.T) {
	var p model.Pipeline
	transforms.Write(buildUnboundedSums(&p, rand.New(rand.NewPCG(1, 1))), &ledger{})
	r, plan, err := Runner{CheckpointEvery: time.Second}.WithOption("load_balance_bundles", true).buildPlan(&p)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (&job{runner: r, plan: plan}).pipelineOptions(); err == nil || !strings.Contains(err.Error(), "load_balance_bundles") {
		t.Errorf("got %v", err)
	}
}
