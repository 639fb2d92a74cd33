package runnertest

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/needs"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

type declaration struct{}

func (declaration) Needs() []runners.Capability { return []runners.Capability{runners.Draining} }

// The test is in this package, because the suite has already compiled the transforms for rows.
func TestNeedsFollowFromTheGraph(t *testing.T) {
	streaming := runners.Capabilities{Supported: recoverable}
	for name, c := range map[string]struct {
		build func(*trial)
		want  string
	}{
		"windows of a stream": {func(t *trial) { write(sumPerMinute(t.read(new(feed)))) }, "[]"},
		"a bounded table":     {func(t *trial) { write(hundredDividedBy(transforms.Table(t.read(boundedFeed())))) }, "[]"},
		"derived tables":      {func(t *trial) { write(sum(sum(transforms.Table(t.read(new(feed)))))) }, "[edit-detection]"},
		"a running total": {func(t *trial) {
			updates := model.WindowingStrategy{Windows: windowing.Global{}, Trigger: triggers.Always{}, Panes: model.Retracting}
			write(sum(transforms.Window(t.read(new(feed)), updates)))
		}, "[edit-detection]"},
		"failing rows without a sink": {func(t *trial) { hundredDividedBy(transforms.Table(t.read(new(feed)))) }, "[edit-detection]"},
		"declared by a sink": {func(t *trial) {
			writeTo(t.read(boundedFeed()), struct {
				*store
				declaration
			}{store: newStore()})
		}, "[draining]"},
		"declared by a DoFn": {func(t *trial) {
			transforms.ParDoKeyed(t.read(boundedFeed()), struct {
				totalAtTimer
				declaration
			}{totalAtTimer: totalAtTimer{state.NewValue[int]("total"), state.NewEventTimerFamily("due")}})
		}, "[draining]"},
	} {
		trial := newTrial(t, Config{})
		c.build(trial)
		var got []runners.Capability
		for _, u := range needs.Unmet(trial.p, streaming) {
			got = append(got, u.Capability)
		}
		if err := trial.p.Err(); err != nil || fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v and the error %v, want %s", name, got, err, c.want)
		}
	}
}

func TestTheDirectRunnerWarnsWithoutAStateDirectory(t *testing.T) {
	inMemory := Config{Open: func(_ *testing.T, s Setup) runners.Runner { return direct.Runner{Logger: s.Logger} }}
	checkLack(newTrial(t, inMemory), runners.WholeTransactions)
}

func TestTheKafkaRunnerWarnsOnceOfAnExclusiveMirror(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	t.Cleanup(cluster.Close)
	trial := newTrial(t, Config{Open: func(_ *testing.T, s Setup) runners.Runner {
		return kafka.Runner{Brokers: cluster.ListenAddrs(), App: "app", KeyGroups: 1, Logger: s.Logger}
	}})
	checkLack(trial, runners.MirrorCleanup)
	if n := trial.countWarnings("a mirror", "main.go:42"); n != 1 {
		t.Errorf("the log has %d warnings for the mirror, want 1", n)
	}
}
