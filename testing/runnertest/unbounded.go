package runnertest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/runner/program"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

// This file has the scenarios with unbounded input. Most wait for a commit before they add more input, so that their
// results do not depend on the runner's speed.

// twoMinutes returns a feed whose first minute is complete with the sum a=3, and whose second has a=4 so far.
func twoMinutes() *feed { return new(feed).add(1, "a=1 a=2").add(70, "a=4") }

func windowsFireWhileTheJobRuns(t *trial) {
	in := twoMinutes()
	out := write(sumPerMinute(t.read(in)))
	t.start()
	t.awaitRows(out, "a=3")
	in.add(2, "a=100").add(80, "a=5").add(130, "a=1")
	t.awaitRows(out, "a=3 a=9")

	// A stop does not fire the open window.
	t.stop()
	t.wantRows(out, "a=3 a=9")
}

func streamWaitsForASideInput(t *trial) {
	out := write(multiplyBy(t.read(twoMinutes()), t.read(boundedFeed("b=1", "a=10"))))
	t.start()
	t.awaitRows(out, "a=10 a=20 a=40")
}

func streamIsAcknowledged(t *trial) {
	in := twoMinutes()
	in.acknowledges = true
	write(t.read(in))
	t.start()
	t.await("the acknowledgement of both batches", func() bool { return in.acknowledged.Load() == 2 })
}

// readInbox returns a row for each message of a queue that delivers one message twice.
func readInbox(t *trial, opts ...model.Option) rows {
	queue := inbox.Receiver{Consume: func(ctx context.Context, in *inbox.Inbox) error {
		for _, id := range []string{"a", "a", "b"} {
			if err := in.Append(ctx, message.Message{ID: id, Data: []byte(id)}); err != nil {
				return err
			}
		}
		<-ctx.Done()
		return nil
	}}
	messages := transforms.Read(t.p, inbox.New(inbox.Options{Name: "queue"}, queue), opts...)
	return transforms.Map(messages, func(m message.Message) row { return model.KVOf(string(m.Data), 1) })
}

func inboxDeliversOnce(t *trial) {
	out := write(readInbox(t))
	t.start()
	t.awaitRows(out, "a=1 b=1")
	t.stop()
	t.wantRows(out, "a=1 b=1")
}

// replaceSoon returns a bounded input of an unbounded job, in which the row new replaces the row old. That happens
// shortly after the job has read them.
func replaceSoon(t *trial, opts ...model.Option) rows {
	t.read(new(feed))
	soon := sync.OnceValue(func() model.Timestamp { return model.TimestampOf(time.Now().Add(300 * time.Millisecond)) })
	return transforms.FilterByTime(t.read(boundedFeed("old=1 new=2")), func(r row) (from, until model.Timestamp) {
		if r.Key == "old" {
			return model.MinTimestamp, soon()
		}
		return soon(), model.MaxTimestamp
	}, opts...)
}

func boundedRowsFollowTheClock(t *trial) {
	out := write(replaceSoon(t))
	t.start()
	t.awaitRows(out, "new=2")
}

func failureChangesNoResult(t *trial) {
	t.setup.Restart = restart.FixedDelay{Delay: pollInterval}
	in := twoMinutes()
	var failed atomic.Bool
	out := write(sumPerMinute(failIf(t.read(in), func(r row) bool { return r.Key == "b" && !failed.Swap(true) })))
	t.start()
	t.awaitRows(out, "a=3")
	in.add(80, "a=5").add(90, "b=1").add(130, "")
	t.awaitRows(out, "a=3 a=9 b=1")
}

func poisonElementIsSkipped(t *trial) {
	t.setup.Restart = restart.FixedDelay{Delay: pollInterval}
	t.setup.QuarantineAfter = 2
	in := twoMinutes()
	out := write(sumPerMinute(failIf(t.read(in), func(r row) bool { return r.Key == "poison" })))
	t.start()
	t.awaitRows(out, "a=3")
	in.add(80, "a=2 poison=1 a=3").add(130, "")
	t.awaitRows(out, "a=3 a=9")
	t.await("a report with one quarantined element", func() bool { return t.job.Report().SetAside == 1 })
}

func commitsShowWholeTransfers(t *trial) {
	in := &feed{declared: []runners.Capability{runners.WholeTransactions}}
	out := write(transforms.Table(t.read(in)))
	t.start()
	n := 0
	t.await("ten commits", func() bool {
		n++
		in.add(n, fmt.Sprintf("a=%d b=%[1]d c=%[1]d d=%[1]d e=%d", n, -4*n))
		return len(out.commits()) >= 10
	})
	for _, accounts := range out.commits() {
		balance := 0
		for _, r := range parseRows(accounts) {
			balance += r.Value
		}
		if balance != 0 {
			t.Errorf("the commit %q shows part of a transaction, because its sum is not 0", accounts)
		}
	}
}

func commitsWaitForAFailingRow(t *trial) {
	in := new(feed).add(1, "a=4")
	out := write(hundredDividedBy(transforms.Table(t.read(in))))
	t.start()
	t.awaitRows(out, "a=25")

	// The absence of a commit has no event to wait for, so give the runner several times as long as a commit takes.
	began := time.Now()
	in.add(2, "a=5")
	t.awaitRows(out, "a=20")
	in.add(3, "a=0")
	if t.runner().Capabilities().Has(runners.WholeTransactions) { // otherwise another key may overtake the failing row
		in.add(3, "c=2")
	}
	time.Sleep(min(5*time.Since(began), 3*time.Second))
	t.wantRows(out, "a=20")

	in.add(4, "a=10 c=2")
	t.awaitRows(out, "a=10 c=50")
}

func editIsRebuiltOrRefused(t *trial) {
	in := new(feed).add(1, "a=1 b=2")
	out := newStore()
	build := func(factor int) {
		t.ctx = program.WithArguments(t.ctx, []string{strconv.Itoa(factor)}) // the executable is the same
		table := transforms.Table(t.read(in), model.Name("Orders"))
		scaled := transforms.Map(table, func(r row) row { return model.KVOf("all", r.Value*factor) })
		writeTo(transforms.CombinePerKey(scaled, transforms.Sum[int], model.Name("Revenue")), out)
	}
	build(1)
	t.start()
	t.awaitRows(out, "all=3")
	t.suspend()

	build(100)
	in.add(2, "a=5")
	err := t.submit()
	if err == nil {
		err = t.poll(func() bool { return out.committed() == "all=700" })
	}
	if err != nil && (!strings.Contains(err.Error(), "Revenue") || out.committed() != "all=3") {
		t.Errorf("the sink has %q, and the job ended with %v; want all=700, or a refusal that names Revenue", out.committed(), err)
	}
}

func tableAnswersQueries(t *trial) {
	in := twoMinutes()
	table := queries.Publish(transforms.Table(t.read(in)), "latest")
	t.start()
	hasValue := func(want int) bool {
		r, _, err := table.Get(t.ctx, t.job, "a")
		if err != nil {
			t.Fatalf("the query failed: %v", err)
		}
		return r.Value == want
	}
	t.await("the row a=4", func() bool { return hasValue(4) })
	in.add(80, "a=5")
	t.await("the row a=5", func() bool { return hasValue(5) })
}

func savepointKeepsOpenWindows(t *trial) {
	in := twoMinutes()
	out := write(sumPerMinute(t.read(in)))
	t.start()
	t.awaitRows(out, "a=3")
	t.suspend()

	writeTo(sumPerMinute(t.read(in)), out)
	in.add(80, "a=5").add(130, "")
	t.start()
	t.awaitRows(out, "a=3 a=9")
}

func drainFiresOpenWindows(t *trial) {
	out := write(sumPerMinute(t.read(twoMinutes())))
	t.start()
	t.awaitRows(out, "a=3")
	if _, err := t.job.StopWithSavepoint(t.ctx, "", true); err != nil {
		t.Fatalf("draining: %v", err)
	}
	t.wantEnd(nil, runners.Finished)
	t.wantRows(out, "a=3 a=4")
}

func reportFollowsTheJob(t *trial) {
	write(sumPerMinute(t.read(twoMinutes())))
	t.start()
	t.await("a report with 3 elements and a watermark past the first minute", func() bool {
		r := t.job.Report()
		return r.State == runners.Running && len(r.Sources) == 1 && r.Sources[0].Elements == 3 && r.Sources[0].Watermark >= second(60)
	})
	if !t.job.Report().Endless {
		t.Error("Report.Endless is false although a source is unbounded, so the status page would show the input as almost read")
	}
}
