package kafka_test

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
)

// The rule numbers in the test names refer to the rules in the package documentation.

// aborts returns a handle that counts the transactions that workers abort from now on.
func (w *kafkaTestEnv) aborts() *kfake.FaultHandle {
	return w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Count: -1, Observe: true, When: func(r kmsg.Request) bool { return !r.(*kmsg.EndTxnRequest).Commit }})
}

// noFunerals prevents workers from aborting other workers' transactions.
func (w *kafkaTestEnv) noFunerals() {
	w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListTransactions}, TopLevel: true, Count: -1})
}

func TestRule1NoWatermarkOvertakesABlock(t *testing.T) {
	w := newKafkaTestEnv(t)
	a, b := w.start(nil), w.start(nil)
	b.has(groups / 2)
	for n := int64(500); n < w.feed.each; n += 500 {
		w.reads(n)
	}
	w.finish(a, b)
}

func TestRule2AMemberThatWakesFromAPauseCommitsNothing(t *testing.T) {
	w := newKafkaTestEnv(t, kafka3())
	a := w.start(withShortSessionTimeout)
	w.reads(500)
	a.stalls(kmsg.EndTxn, 700)
	a.hold(kmsg.AddPartitionsToTxn) // block the first request of a's next transaction, so that b finds no open transaction to abort
	a.release(kmsg.EndTxn)
	a.stalls(kmsg.AddPartitionsToTxn, 1000)
	w.noFunerals()
	a.hold(kmsg.Heartbeat, kmsg.JoinGroup)
	before := a.Report()
	b := w.start(nil)
	b.has(groups)
	w.reads(1500)
	aborts := w.aborts()
	a.release(kmsg.AddPartitionsToTxn)
	w.until("the old member ends its step", func() bool {
		if a.about().Name == before.Member.Name && a.about().Steps > before.Member.Steps {
			t.Fatal("the old worker committed a transaction")
		}
		return aborts.Hits() > 0
	})
	a.release()
	w.finish(a, b)
}

func TestRule3ANewOwnerWaitsForTheLastTransactionOfTheOld(t *testing.T) {
	w := newKafkaTestEnv(t)
	a := w.start(withShortSessionTimeout)
	w.reads(500)
	a.stalls(kmsg.EndTxn, 1000)
	w.noFunerals()
	a.hold(kmsg.Heartbeat, kmsg.JoinGroup)
	b := w.start(nil)
	w.until("the new member restores all key groups", func() bool { return len(b.about().KeyGroups) == groups })
	beats := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, TopLevel: true, Count: -1, Observe: true})
	w.until("it could have restored them", func() bool { return beats.Hits() >= 4 })
	a.release(kmsg.EndTxn)
	b.has(groups)
	a.release()
	w.reads(1500)
	a.stop()
	b.stop()
	w.finish(w.start(nil)) // this worker would detect a duplicated transaction in the changelog
}

// If a worker sent its offsets before its changelog records, the offsets would be accepted while it still owned its key
// groups, and the new owner would see no open transaction.
func TestRule3AMemberThatIsLateWithItsLogCommitsNothing(t *testing.T) {
	w := newKafkaTestEnv(t)
	a := w.start(withShortSessionTimeout)
	w.reads(500)
	w.noFunerals()
	a.stalls(kmsg.EndTxn, 750) // a transaction that had already written some records would block the new owner
	a.hold(kmsg.Produce)
	a.release(kmsg.EndTxn)
	a.stalls(kmsg.Produce, 1000)
	a.hold(kmsg.Heartbeat, kmsg.JoinGroup)
	b := w.start(nil)
	b.has(groups)
	aborts, before := w.aborts(), a.about()
	a.release(kmsg.Produce)
	w.until("the old member ends its step", func() bool {
		if now := a.about(); now.Name == before.Name && now.Steps > before.Steps {
			t.Fatal("the old worker committed a transaction")
		}
		return aborts.Hits() > 0
	})
	a.release()
	w.finish(a, b)
}

func TestRule4MembersComeAndGoWithoutAnAbort(t *testing.T) {
	w := newKafkaTestEnv(t)
	aborts := w.aborts()
	a := w.start(nil)
	w.reads(500)
	a.stalls(kmsg.EndTxn, 1000)
	b := w.start(nil)
	w.until("the first member is asked for key groups", func() bool { return strings.Contains(a.said(), "releases key groups") })
	beats := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, TopLevel: true, Count: -1, Observe: true})
	w.until("a rebalance could have ended", func() bool { return beats.Hits() >= 4 })
	if n := len(b.about().KeyGroups); n > 0 {
		t.Errorf("the second worker owns %d key groups while the first worker's transaction is open", n)
	}
	a.release()
	b.has(groups / 2)
	w.reads(1500)
	w.feed.release(2000)
	a.stop()
	b.has(groups)
	if n := aborts.Hits(); n > 0 || b.Report().Restart.Restarts > 0 {
		t.Errorf("%d transactions were aborted; %v", n, b.Report().Restart)
	}
	w.finish(b)
}

func TestRule5TenMembersStartAtOnce(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.IllegalGeneration, Count: 3})
	var members []*member
	for range 10 {
		members = append(members, w.start(nil))
	}
	w.reads(500)
	w.finish(members...) // six workers own no key groups, but must also finish
	for _, m := range members {
		if r := m.Report().Restart; r.Restarts > 0 {
			t.Errorf("a worker restarted: %s", r.LastFailure)
		}
	}
}

func TestRule6TheTransactionOfADeadMemberIsAborted(t *testing.T) {
	w := newKafkaTestEnv(t)
	a := w.start(withShortSessionTimeout)
	w.reads(500)
	a.stalls(kmsg.EndTxn, 1000)
	a.kill()
	b := w.start(nil)
	w.finish(b)
	if !strings.Contains(b.said(), "aborted the transaction") {
		t.Error("the aborted transaction was not logged")
	}
}

func TestRule6AMemberAbortsItsOwnCommitThatIsInDoubt(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.noFunerals()
	a := w.start(nil)
	w.reads(500)
	doubt := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: kerr.UnknownServerError, Count: 1})
	w.reads(1000)
	w.finish(a)
	if doubt.Hits() == 0 {
		t.Error("no commit was in doubt")
	}
}

// largeBufferPipeline builds a pipeline that buffers one kilobyte per number until the input ends. One shuffle block exceeds the
// maximum record size. A second source finishes immediately.
func largeBufferPipeline(p *model.Pipeline, f *feed) model.PCollection[string] {
	short := &feed{each: 10}
	short.release(short.each)
	fat := transforms.Map(transforms.Flatten(transforms.Read(p, f), transforms.Read(p, short, model.Name("short"))), func(n int64) model.KV[int64, string] {
		return model.KVOf(n%3, strings.Repeat(fmt.Sprintf("%10d", n), 100))
	})
	return lines(transforms.Map(transforms.GroupByKey(fat), func(kv model.KV[int64, iter.Seq[string]]) model.KV[int64, int64] {
		return model.KVOf(kv.Key, int64(len(slices.Collect(kv.Value))))
	}))
}

func TestRule7APurgedLogHasAllThatWasSaved(t *testing.T) {
	for name, read := range map[string]int64{"one snapshot": 450, "several": 2900} {
		t.Run(name, func(t *testing.T) {
			w := newKafkaTestEnv(t)
			w.runs(largeBufferPipeline)
			a := w.start(func(r *kafka.Runner) { withShortSessionTimeout(r); r.KeyGroups = 1 })
			w.feed.release(read)
			w.until("old records are deleted", func() bool {
				state, blocks := w.cluster.PartitionInfo("app-state", 0), w.cluster.PartitionInfo("app-blocks", 0)
				return state != nil && state.LogStartOffset > 0 && blocks.LogStartOffset > 0
			})
			a.stop()
			w.finishAs(largeBufferPipeline, w.start(func(r *kafka.Runner) { r.KeyGroups = 0 }))
		})
	}
}

// eachProtocol runs a test with and without KIP-890, and passes it the request types that a transaction uses.
func eachProtocol(t *testing.T, test func(w *kafkaTestEnv, requests []kmsg.Key)) {
	requests := []kmsg.Key{kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn}
	t.Parallel()
	t.Run("3.7", func(t *testing.T) { test(newKafkaTestEnv(t, kafka3()), requests) })
	t.Run("current", func(t *testing.T) { test(newKafkaTestEnv(t), requests[1:]) })
}

func TestRule8EachRequestOfAStepFailsInTurn(t *testing.T) { eachProtocol(t, failEachRequest) }

func failEachRequest(w *kafkaTestEnv, requests []kmsg.Key) {
	w.feed.each = 5000
	a, n := w.start(nil), int64(300)
	w.reads(n)
	for _, key := range requests {
		for _, err := range []*kerr.Error{kerr.InvalidTxnState, kerr.RequestTimedOut} { // with RequestTimedOut, the broker has still executed the request
			fault := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: err})
			n += 300
			w.reads(n)
			w.until(key.Name()+" fails", func() bool { return fault.Hits() > 0 })
		}
	}
	w.finish(a)
	if a.Report().Restart.Restarts == 0 {
		w.t.Error("the worker never restarted")
	}
}

func TestRule8TheAnswerToEachRequestOfAStepIsLostInTurn(t *testing.T) {
	eachProtocol(t, loseEachResponse)
}

func loseEachResponse(w *kafkaTestEnv, requests []kmsg.Key) {
	a, n := w.start(nil), int64(300)
	w.reads(n)
	for _, key := range requests {
		n += 300
		a.losesAnswer(key, n)
	}
	w.finish(a)
}

func TestRule9AnotherMemberRepeatsACommitThatTheLogDoesNotKnowOf(t *testing.T) {
	w := newKafkaTestEnv(t)
	var repeats atomic.Int64
	dies := make(chan func(), 1)
	w.ledger.committed = func(again bool) {
		if again {
			repeats.Add(1)
		}
		select {
		case kill := <-dies:
			kill()
		default:
		}
	}
	a := w.start(withShortSessionTimeout)
	w.reads(500)
	dies <- a.kill
	w.feed.release(1000)
	<-a.Done()
	if w.finish(w.start(nil)); repeats.Load() == 0 || len(w.ledger.drafts) > 0 {
		t.Errorf("%d commits were repeated, and %d drafts are left", repeats.Load(), len(w.ledger.drafts))
	}
}

// The worker cannot know whether its transaction was committed, so it keeps its prepared output.
func TestRule9AnotherMemberSweepsWhatAnAbortedStepHasPrepared(t *testing.T) {
	w := newKafkaTestEnv(t)
	one, stalls := func(r *kafka.Runner) { withShortSessionTimeout(r); r.KeyGroups = 1 }, make(chan *member, 1)
	w.ledger.prepared = func() {
		select {
		case m := <-stalls:
			m.hold(kmsg.EndTxn)
		default:
		}
	}
	a := w.start(one)
	w.reads(500)
	stalls <- a
	w.feed.release(1000)
	a.waitsWith(kmsg.EndTxn)
	a.kill()
	<-a.Done()
	left := len(w.ledger.drafts)
	if w.finish(w.start(one)); left == 0 || len(w.ledger.drafts) > 0 {
		t.Errorf("%d of %d drafts are left", len(w.ledger.drafts), left)
	}
}

func TestRule9TheNextOwnerCommitsWhatWasPreparedAndSweepsTheRest(t *testing.T) {
	w := newKafkaTestEnv(t)
	commits := 0
	w.ledger.commit = func(*ledger) error {
		if commits++; commits == 2 || commits == 6 {
			return errors.New("the disk is away")
		}
		return nil
	}
	a := w.start(nil)
	for n := int64(300); n < 2500; n += 300 {
		w.reads(n)
	}
	w.finish(a)
	if n := len(w.ledger.drafts); n > 0 || a.Report().Restart.Restarts == 0 {
		t.Errorf("%d drafts are left after %d restarts", n, a.Report().Restart.Restarts)
	}
}

// Package testing/suites/kafkaproxy shows the wrong results that a shared epoch would cause.
func TestRule10ARetriedCommitIsFollowedByANewEpoch(t *testing.T) {
	w := newKafkaTestEnv(t, kafka3())
	a := w.start(nil)
	w.reads(500)
	registrations := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, TopLevel: true, Count: -1, Observe: true})
	a.losesAnswer(kmsg.EndTxn, 1000)
	w.finish(a)
	if n, restarts := registrations.Hits(), a.Report().Restart.Restarts; n != 1 || restarts > 0 {
		t.Errorf("the member registered %d producers and restarted %d times, want 1 and 0", n, restarts)
	}
}

// commitPosition modifies the offset metadata that key group 0 committed, as if the state topic had since lost records.
func (w *kafkaTestEnv) commitPosition(field string) {
	admin := kadm.NewClient(w.client())
	fetched, err := admin.FetchOffsets(w.t.Context(), "app")
	w.must(err)
	at, _ := fetched.Lookup("app-blocks", 0)
	at.Metadata = strings.Replace(at.Metadata, field, field+"100", 1)
	offsets := kadm.Offsets{}
	offsets.Add(at.Offset)
	w.must(admin.CommitAllOffsets(w.t.Context(), "app", offsets))
}

func TestRule11ALogThatEndsBeforeItsCommittedPositionIsRejected(t *testing.T) {
	for field, message := range map[string]string{"step=": "the consumer group has committed transaction", "state=": "app-state ends at offset", "plans=": "app-plans ends at offset"} {
		t.Run(field, func(t *testing.T) {
			w := newKafkaTestEnv(t)
			a := w.start(nil)
			w.reads(500)
			a.stop()
			w.commitPosition(field)
			w.start(nil).fails(message, "delete the consumer group app")
			_, err := kadm.NewClient(w.client()).DeleteGroup(t.Context(), "app")
			w.must(err)
			w.finish(w.start(nil))
		})
	}
}

// Both sinks write to the same destination, so each sink's Sweep also finds the other's uncommitted output.
func TestAllSinksCommitBeforeAnySweeps(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.build = func(p *model.Pipeline) {
		all := sums(p, w.feed)
		transforms.Write(all, w.ledger)
		transforms.Write(all, w.ledger)
	}
	failed := false
	w.ledger.commit = func(*ledger) error {
		if failed {
			return nil
		}
		failed = true
		return errors.New("the disk is away")
	}
	w.feed.release(w.feed.each)
	_, err := w.start(func(r *kafka.Runner) { r.KeyGroups = 1 }).wait()
	if got, want := len(w.ledger.lines()), 2*len(w.expected(sums)); err != nil || got != want {
		t.Errorf("%d of %d lines are present: %v", got, want, err)
	}
}

func TestOutputThatIsGoneBeforeItsCommitStaysAnError(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.ledger.commit = func(l *ledger) error { clear(l.drafts); return nil }
	w.feed.release(500)
	one := func(r *kafka.Runner) { r.KeyGroups = 1 }
	w.start(one).fails("ledger: committing", "and is lost", "-allow-dropped-state")
	w.start(one).fails("and is lost")
	w.ledger.commit = nil
	w.start(func(r *kafka.Runner) { one(r); r.AllowDropped = true })
	w.reads(1000)
}
