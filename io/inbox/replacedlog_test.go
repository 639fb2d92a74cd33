package inbox_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
)

// failsWith checks that the job ends with source.ErrChanged and all the texts.
func (j job) failsWith(texts ...string) {
	j.Helper()
	select {
	case <-j.Done():
	case <-time.After(time.Minute):
		j.Fatal("the job keeps running")
	}
	_, err := j.Wait()
	if !errors.Is(err, source.ErrChanged) || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(err.Error(), s) }) {
		j.Fatalf("got %v, want an error with %q", err, texts)
	}
}

// A kafkaService is a service on an in-process Kafka cluster.
type kafkaService struct {
	*service
	runner kafka.Runner
	client *kgo.Client
}

const inboxTopic = "app-inbox-words"

func newKafkaService(t *testing.T) kafkaService {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.GroupMinSessionTimeout(time.Millisecond))
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	must(t, err)
	t.Cleanup(client.Close)
	return kafkaService{newService(t), kafka.Runner{
		Brokers: cluster.ListenAddrs(), App: "app", KeyGroups: 2, TransactionEvery: 10 * time.Millisecond, CommitEvery: 10 * time.Millisecond,
		Logger: quiet, Restart: restart.FixedDelay{Attempts: 2},
	}, client}
}

func (s kafkaService) startWorker(r kafka.Runner) job {
	p, in := s.pipeline()
	ctx, cancel := context.WithCancel(s.Context())
	j := job{s.service, r.Start(ctx, p), in, cancel}
	s.Cleanup(j.crash)
	return j
}

// recreateTopic replaces the inbox topic with one that has a message for each word.
func (s kafkaService) recreateTopic(words string) {
	admin := kadm.NewClient(s.client)
	_, err := admin.DeleteTopic(s.Context(), inboxTopic)
	must(s.T, err)
	_, err = admin.CreateTopic(s.Context(), 1, 1, map[string]*string{"retention.ms": new("-1"), "retention.bytes": new("-1")}, inboxTopic)
	must(s.T, err)
	for word := range strings.FieldsSeq(words) {
		e := msglog.Entry{Data: append([]byte{0, byte(len(word))}, word...)}
		must(s.T, s.client.ProduceSync(s.Context(), &kgo.Record{Topic: inboxTopic, Value: e.Encode(nil)}).FirstErr())
	}
}

func TestARestoreDetectsARecreatedInboxTopic(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("kfake assumes slashes in its paths, so on Windows it keeps the records of a deleted topic")
	}
	s := newKafkaService(t)
	j := s.startWorker(s.runner)
	j.send("a b")
	s.await("a b", func() {})
	j.Stop()
	<-j.Done()
	saving, restoring := s.runner, s.runner
	saving.SaveTo = filepath.Join(t.TempDir(), "saved")
	restoring.Restore = saving.SaveTo
	_, err := s.startWorker(saving).Wait()
	must(t, err)
	reset := func() {
		o, err := s.runner.PlanReset(t.Context())
		must(t, err)
		if !strings.Contains(strings.Join(o.Effects, "\n"), "keep the inbox topic "+inboxTopic) {
			t.Errorf("the plan omits the inbox: %q", o.Effects)
		}
		must(t, o.Apply(t.Context()))
	}
	reset()
	j = s.startWorker(restoring) // the topic was kept
	j.send("b c")
	s.await("a b c", func() {})
	j.Stop()
	<-j.Done()

	reset()
	s.recreateTopic("d e f")
	s.startWorker(restoring).failsWith(inboxTopic, "replaced", "model.Name", "-allow-dropped-state")
	s.sourceName, restoring.AllowDropped = "renamed", true
	s.startWorker(restoring).send("g")
	s.await("a b c d e f g", func() {})
}

func TestAResetListsNoTopicOfAnotherApplication(t *testing.T) {
	s := newKafkaService(t)
	for _, app := range []string{"app", "app-inbox", "app-inbox-v2"} {
		r := s.runner
		r.App = app
		j := s.startWorker(r)
		j.send("a")
		j.Stop()
		<-j.Done()
	}
	o, err := s.runner.PlanReset(t.Context())
	must(t, err)
	if plan := strings.Join(o.Effects, "\n"); strings.Count(plan, "app-inbox") != 1 || !strings.Contains(plan, inboxTopic) {
		t.Errorf("want only the inbox %s in the plan:\n%s", inboxTopic, plan)
	}
}

func TestARunningWorkerDetectsARecreatedInboxTopic(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for the Kafka client's retries")
	t.Parallel() // the Kafka client retries for several seconds before it reports the unknown topic
	s := newKafkaService(t)
	j := s.startWorker(s.runner)
	j.send("a b")
	s.await("a b", func() {})
	s.recreateTopic("c d e")
	j.failsWith(inboxTopic, "replaced")
	s.sourceName, s.runner.AllowDropped = "renamed", true
	s.startWorker(s.runner)
	s.await("a b c d e", func() {})
}

func TestAPositionWithoutALogIDMustBeWithinTheTopic(t *testing.T) {
	s := newKafkaService(t)
	j := s.startWorker(s.runner)
	j.send("a b")
	r, err := j.in.Open(t.Context(), source.Split{Position: []byte(`inbox 1 "the topic app-inbox-words" 0 2 0`)})
	must(t, err)
	r.Close()
	if _, err := j.in.Open(t.Context(), source.Split{Position: []byte(`inbox 1 "the topic app-inbox-words" 0 3 0`)}); !errors.Is(err, source.ErrChanged) {
		t.Errorf("beyond the end of the topic, got %v", err)
	}
}

func TestAReplacedInboxDirectoryIsDetected(t *testing.T) {
	s, c, other := newService(t), direct.Checkpoints{Dir: t.TempDir()}, t.TempDir()
	j := s.start(c)
	j.send("a b")
	j.commits("a b")
	j.crash()
	j = newService(t).start(direct.Checkpoints{Dir: other})
	j.send("c d e")
	j.crash()
	must(t, os.RemoveAll(filepath.Join(c.Dir, "inbox")))
	must(t, os.Rename(filepath.Join(other, "inbox"), filepath.Join(c.Dir, "inbox")))
	s.start(c).failsWith("replaced", "model.Name", "-allow-dropped-state")
	s.sourceName, c.AllowDropped = "renamed", true
	s.start(c).commits("a b c d e")
}

func TestACheckpointOfAnEmptyInboxIsRestored(t *testing.T) {
	s, dir := newService(t), t.TempDir()
	j := s.start(direct.Checkpoints{Dir: dir})
	j.checkpoint()
	j.crash()
	j = s.start(direct.Checkpoints{Dir: t.TempDir(), Restore: dir})
	j.send("a")
	j.commits("a")
}
