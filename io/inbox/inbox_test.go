package inbox_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/state/msglog/locallog"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/sourcetest"
	"github.com/millrace/millrace/transforms"
)

var quiet = slog.New(slog.DiscardHandler)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// messages returns a message for each word, which is also its ID.
func messages(words string) (list []message.Message) {
	for word := range strings.FieldsSeq(words) {
		list = append(list, message.Message{ID: word, Data: []byte(word)})
	}
	return list
}

// A service is a sequence of jobs that copy an inbox to the same output.
type service struct {
	*testing.T
	opts     inbox.Options
	receiver inbox.Receiver
	// paused prevents the next job from reading its inbox.
	paused bool
	// sourceName, if set, is the name of the next job's source.
	sourceName string
	// logger, if set, receives the log of the next direct job.
	logger *slog.Logger
	server remoteServer
	// address, if set, is the address of the next job's sink.
	address      string
	lastProgress atomic.Pointer[string]

	mu        sync.Mutex
	committed map[string]string // by delivery key
}

func newService(t *testing.T) *service {
	return &service{T: t, opts: inbox.Options{Name: "words"}, committed: map[string]string{}}
}

type pausedSource struct{ *inbox.Inbox }

func (s pausedSource) Open(ctx context.Context, split source.Split) (source.Reader[message.Message], error) {
	r, err := s.Inbox.Open(ctx, split)
	return pausedReader{r}, err
}

type pausedReader struct{ source.Reader[message.Message] }

func (pausedReader) Read(context.Context, int, func(*message.Message, model.Timestamp)) (source.Status, error) {
	return source.Status{ResumeAfter: time.Millisecond}, nil
}

func (s *service) pipeline() (*model.Pipeline, *inbox.Inbox) {
	var p model.Pipeline
	in := inbox.New(s.opts, s.receiver)
	var src source.Source[message.Message] = in
	if s.paused {
		src = pausedSource{in}
	}
	var opts []model.Option
	if s.sourceName != "" {
		opts = append(opts, model.Name(s.sourceName))
	}
	out := outbox.Sink("out", func(_ context.Context, key, word string) error {
		if err := s.server.call(); err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.committed[key] = word
		return nil
	})
	if s.address != "" {
		out = addressedSink{out, s.address}
	}
	transforms.Write(message.Read(&p, src, message.Options[string]{Codec: message.Text()}, opts...), out)
	return &p, in
}

// A job is a running job of a service.
type job struct {
	*service
	runners.Job
	in     *inbox.Inbox
	cancel context.CancelFunc
}

// start starts a job on the direct runner. The job takes checkpoints only on request, unless c sets an interval.
func (s *service) start(c direct.Checkpoints) job {
	if c.Every == 0 {
		c.Every = time.Hour
	}
	p, in := s.pipeline()
	ctx, cancel := context.WithCancel(s.Context())
	j := job{s, direct.Runner{Checkpoints: c, Logger: cmp.Or(s.logger, quiet), Restart: restart.None{}}.Start(ctx, p), in, cancel}
	s.Cleanup(j.crash)
	return j
}

func (j job) crash() {
	j.cancel()
	<-j.Done()
}

func (j job) send(words string) {
	j.Helper()
	ctx, cancel := context.WithTimeout(j.Context(), time.Minute)
	defer cancel()
	if err := j.in.Append(ctx, messages(words)...); err != nil {
		// Append waits for a job to run, so the cause of a timeout is usually the job's error.
		j.cancel()
		_, jobErr := j.Wait()
		j.Fatalf("appending: %v; the job: %v", err, jobErr)
	}
}

func (j job) checkpoint() {
	j.Helper()
	_, err := j.Checkpoint(j.Context(), "")
	must(j.T, err)
}

// await calls step until the committed output includes the last of the words, and then checks that the output equals
// the words.
func (s *service) await(words string, step func()) {
	s.Helper()
	want := strings.Fields(words)
	var got []string
	for end := time.Now().Add(time.Minute); !slices.Contains(got, want[len(want)-1]) && time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		step()
		s.mu.Lock()
		got = nil
		for _, word := range s.committed {
			got = append(got, word)
		}
		s.mu.Unlock()
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.Fatalf("the output is %v, want %v", got, want)
	}
}

func (j job) commits(words string) {
	j.Helper()
	j.await(words, j.checkpoint)
}

func TestAcknowledgedMessagesSurviveACrashAndRedeliveriesAreSkipped(t *testing.T) {
	s, c := newService(t), direct.Checkpoints{Dir: t.TempDir()}
	j := s.start(c)
	j.send("a") // before the first checkpoint
	j.crash()
	j = s.start(c)
	j.send("b a b")
	j.commits("a b")
	for range 3 {
		j.checkpoint() // trims a and b, but not their IDs
	}
	j.send("c")
	j.crash()
	j = s.start(c)
	j.send("a b c d")
	j.commits("a b c d")
}

func TestASavepointContainsUnreadMessagesAndIDs(t *testing.T) {
	s, dir := newService(t), t.TempDir()
	j := s.start(direct.Checkpoints{Dir: dir})
	j.send("a")
	j.commits("a")
	j.crash()
	s.paused = true
	j = s.start(direct.Checkpoints{Dir: dir})
	j.send("b")
	j.checkpoint()
	j.send("c")
	savepoint, err := j.StopWithSavepoint(t.Context(), "move", false)
	must(t, err)
	if err := j.in.TryAppend(t.Context(), "", messages("lost")); !errors.Is(err, inbox.ErrUnavailable) {
		t.Errorf("appending after the last checkpoint: %v", err)
	}
	<-j.Done()
	s.paused = false
	j = s.start(direct.Checkpoints{Dir: t.TempDir(), Restore: savepoint})
	j.send("a c d")
	j.commits("a b c d")
}

func TestALostMachineLosesOnlyTheMessagesAfterTheLastUploadedCheckpoint(t *testing.T) {
	s, storage := newService(t), "file:///"+strings.TrimPrefix(filepath.ToSlash(t.TempDir()), "/")
	s.paused = true
	j := s.start(direct.Checkpoints{Dir: t.TempDir(), Storage: storage})
	j.send("a b")
	j.checkpoint()
	j.send("lost")
	j.crash()
	s.paused = false
	j = s.start(direct.Checkpoints{Dir: t.TempDir(), Restore: storage})
	j.send("b c")
	j.commits("a b c")
}

func TestAFullInboxAppliesBackpressureUntilACheckpoint(t *testing.T) {
	s := newService(t)
	s.opts.MaxBytes = 1
	j := s.start(direct.Checkpoints{Dir: t.TempDir()})
	j.send("a")
	if err := j.in.TryAppend(t.Context(), "", messages("b")); !errors.Is(err, inbox.ErrFull) {
		t.Fatalf("got %v, want ErrFull", err)
	}
	j.commits("a")
	j.send("c")
	j.commits("a c")
}

func TestAnInboxInMemoryIsNotLimitedByCheckpoints(t *testing.T) {
	var p model.Pipeline
	in := inbox.New(inbox.Options{Name: "words", MaxBytes: 1}, inbox.Receiver{})
	transforms.ForEach(transforms.Read(&p, in), func(message.Message) {})
	ctx, cancel := context.WithCancel(t.Context())
	j := job{newService(t), direct.Runner{Logger: quiet}.Start(ctx, &p), in, cancel}
	t.Cleanup(j.crash)

	for word := range strings.FieldsSeq("a b a c") {
		j.send(word)
	}
	if g := j.Report().Guarantees; len(g) != 1 || g[0].Level != runners.AtMostOnce {
		t.Errorf("the guarantees are %v", g)
	}
}

func TestAnInboxInMemoryMayNotFeedASink(t *testing.T) {
	_, err := newService(t).start(direct.Checkpoints{}).Wait()
	if err == nil || !strings.Contains(err.Error(), "set -state-dir") {
		t.Errorf("got %v, want a refusal that names the flag", err)
	}
}

func TestFallingBackToAnOlderCheckpoint(t *testing.T) {
	s, c := newService(t), direct.Checkpoints{Dir: t.TempDir()}
	j := s.start(c)
	j.send("a")
	j.commits("a")
	savepoint, err := j.Checkpoint(t.Context(), "old")
	must(t, err)
	j.send("b")
	j.commits("a b")
	j.checkpoint()
	j.checkpoint()
	j.crash()
	regular, _ := filepath.Glob(filepath.Join(c.Dir, "checkpoints", "0*[0-9]"))
	must(t, os.RemoveAll(regular[1]))
	c.AllowRepeatedOutput = true
	j = s.start(c) // the messages of every retained checkpoint are kept
	j.send("c")
	j.commits("a b c")
	j.crash()
	regular, _ = filepath.Glob(filepath.Join(c.Dir, "checkpoints", "0*[0-9]"))
	for _, dir := range regular {
		must(t, os.RemoveAll(dir))
	}
	if _, err := s.start(c).Wait(); !errors.Is(err, source.ErrChanged) || !strings.Contains(err.Error(), "new state directory") {
		t.Errorf("resuming from the savepoint, whose successors are trimmed: %v", err)
	}
	j = s.start(direct.Checkpoints{Dir: t.TempDir(), Restore: savepoint})
	j.send("d")
	j.commits("a b c d")
}

func TestADrainReadsEveryAcknowledgedMessage(t *testing.T) {
	s := newService(t)
	j := s.start(direct.Checkpoints{Dir: t.TempDir()})
	j.send("w0000")
	acknowledged := []string{"w0000"}
	var sender sync.WaitGroup
	sender.Go(func() {
		for i := 1; i < 10000; i++ {
			word := fmt.Sprintf("w%04d", i)
			if j.in.TryAppend(t.Context(), "", messages(word)) != nil {
				return
			}
			acknowledged = append(acknowledged, word)
		}
	})
	_, err := j.StopWithSavepoint(t.Context(), "", true)
	must(t, err)
	sender.Wait()
	s.await(strings.Join(acknowledged, " "), func() {})
}

func TestAFailingConsumerFailsTheJob(t *testing.T) {
	s := newService(t)
	s.receiver.Consume = func(context.Context, *inbox.Inbox) error { return errors.New("access denied") }
	if _, err := s.start(direct.Checkpoints{Dir: t.TempDir()}).Wait(); !restart.IsPermanent(err) || !strings.Contains(err.Error(), "receiving messages: access denied") {
		t.Errorf("got %v, want a permanent error", err)
	}
	s.receiver.Consume = func(ctx context.Context, in *inbox.Inbox) error {
		return errors.Join(in.Append(ctx, messages("a")...), errors.New("connection lost"))
	}
	if _, err := s.start(direct.Checkpoints{Dir: t.TempDir()}).Wait(); err == nil || restart.IsPermanent(err) {
		t.Errorf("after a message, got %v, want a retryable error", err)
	}
}

func TestAQueueWithoutIDsIsAtLeastOnce(t *testing.T) {
	for reason, want := range map[string]runners.Level{"": runners.ExactlyOnce, "no IDs": runners.AtLeastOnce} {
		var p model.Pipeline
		in := inbox.New(inbox.Options{Name: "a"}, inbox.Receiver{Duplicates: reason})
		textio.Write(message.Read(&p, in, message.Options[string]{}), "out", textio.WriteOptions{})
		if got, err := (direct.Runner{Checkpoints: direct.Checkpoints{Dir: "state"}}).Guarantees(&p); err != nil || got[0].Level != want {
			t.Errorf("got %v, %v; want %s", got, err, want)
		}
	}
}

func TestOnKafkaEveryWorkerAppendsToATopic(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.GroupMinSessionTimeout(time.Millisecond))
	t.Cleanup(cluster.Close)
	s := newService(t)
	start := func() job {
		p, in := s.pipeline()
		ctx, cancel := context.WithCancel(t.Context())
		r := kafka.Runner{Brokers: cluster.ListenAddrs(), App: "app", KeyGroups: 2, TransactionEvery: 10 * time.Millisecond, SessionTimeout: time.Second, CommitEvery: 10 * time.Millisecond, Logger: quiet}
		j := job{s, r.Start(ctx, p), in, cancel}
		t.Cleanup(j.crash)
		return j
	}
	first := start()
	first.send("a b")
	s.await("a b", func() {})
	second := start()
	second.send("b c")
	first.send("c d")
	s.await("a b c d", func() {})
	first.Stop()
	<-first.Done()
	second.crash()
	start().send("a d e")
	s.await("a b c d e", func() {})
}

// attach attaches a message log to the inbox, as a runner would.
func attach(t *testing.T, in *inbox.Inbox) {
	src, _ := source.As[msglog.Source](in)
	_, maxBytes := src.Log()
	log, err := locallog.Open(locallog.Options{FS: vfs.NewMem(), MaxBytes: maxBytes, Logger: quiet})
	must(t, err)
	detach, err := src.Attach(t.Context(), log, true)
	must(t, err)
	t.Cleanup(func() { detach(); log.Close() })
}

func TestTheSourceContractHoldsWithinBatchesAndAcrossExpiry(t *testing.T) {
	in := inbox.New(inbox.Options{Name: "words", DeduplicateFor: 10 * time.Minute}, inbox.Receiver{})
	now := time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)
	in.SetClock(func() time.Time { return now })
	attach(t, in)
	var want []message.Message
	add := func(batchID string, skipped bool, list ...message.Message) {
		must(t, in.TryAppend(t.Context(), batchID, list))
		for _, m := range list {
			if m.Time.IsZero() {
				m.Time = now
			}
			if !skipped {
				want = append(want, m)
			}
		}
	}
	batch := []message.Message{
		{Topic: "t", Key: "k", Data: []byte("1"), Attributes: map[string]string{"a": "b", "": ""}},
		{Topic: "t", Data: []byte{}, Time: now.Add(-time.Hour)},
		{Data: []byte("3")},
	}
	add("batch", false, batch...)
	add("", false, batch...)
	add("batch", true, batch...)
	add("", false, messages("a")...)
	now = now.AddDate(0, 0, 7) // downtime does not expire IDs
	add("", true, messages("a")...)
	for i := range 11 {
		now = now.Add(time.Minute)
		add("", false, messages(fmt.Sprint(i))...)
	}
	add("", false, messages("a")...)
	add("", true, messages("10")...)
	sourcetest.Check(t, in, want)
}

func TestTheWatermarkFollowsTheClockOnlyWhenTheQueueIsQuiet(t *testing.T) {
	in := inbox.New(inbox.Options{Name: "words"}, inbox.Receiver{Consume: func(ctx context.Context, _ *inbox.Inbox) error {
		<-ctx.Done()
		return nil
	}})
	now := time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)
	in.SetClock(func() time.Time { return now })
	attach(t, in)
	splits, err := in.Splits(t.Context(), 1)
	must(t, err)
	r, err := in.Open(t.Context(), splits[0])
	must(t, err)
	defer r.Close()
	var got []bool
	for second := range 12 {
		if second == 6 {
			must(t, in.Append(t.Context(), messages("a")...))
		}
		_, err := r.Read(t.Context(), 10, func(*message.Message, model.Timestamp) {})
		must(t, err)
		ago, known := r.(source.CaughtUp).CaughtUp()
		if known && ago != 5*time.Second {
			t.Errorf("the reader was caught up %v ago, although newer messages may be in transit", ago)
		}
		got, now = append(got, known), now.Add(time.Second)
	}
	if want := []bool{5: true, 11: true}; !slices.Equal(got, want) {
		t.Errorf("caught up by second: %v, want %v", got, want)
	}
}
