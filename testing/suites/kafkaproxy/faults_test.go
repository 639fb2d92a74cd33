package kafkaproxy_test

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/testing/suites/internal/kafkaproxy"
)

// The client retries a commit whose connection was closed. The original request arrives in the middle of a later
// transaction, when one broker has that transaction's records and the other does not.
func TestADelayedCommitDoesNotCommitHalfOfALaterTransaction(t *testing.T) {
	eachProtocol(t, func(s *scenario, _ bool) {
		s.start(s.onKafka, nil)
		s.advance()
		for range 3 {
			var mu sync.Mutex
			var delayed *kafkaproxy.Call
			var retried bool
			var accepted string // the broker that has records of the open transaction
			var replayed atomic.Bool
			s.proxy.Handle(func(c *kafkaproxy.Call) {
				if c.Key() != kmsg.EndTxn && c.Key() != kmsg.Produce {
					c.Forward()
					return
				}
				mu.Lock()
				defer mu.Unlock()
				switch {
				case c.Key() == kmsg.EndTxn && delayed == nil:
					delayed = c
					return
				case c.Key() == kmsg.EndTxn:
					retried, accepted = true, ""
				case retried && accepted == "":
					accepted = c.Broker
				case retried && accepted != c.Broker && !replayed.Load():
					delayed.Replay()
					replayed.Store(true)
				}
				c.Forward()
			})
			windows := 0
			s.writeUntil("the delayed commit is replayed", func() bool { windows++; return replayed.Load() || windows > 400 && s.oneLeader() })
			s.advance()
		}
		s.finish()
	})
}

// oneLeader reports whether one broker leads all of the application's partitions, in which case no transaction spans
// two brokers.
func (s *scenario) oneLeader() bool {
	topics, err := kadm.NewClient(s.client).ListTopics(s.t.Context(), s.output, s.app+"-blocks", s.app+"-state")
	s.must(err)
	leaders := map[int32]bool{}
	topics.EachPartition(func(p kadm.PartitionDetail) { leaders[p.Leader] = true })
	return len(leaders) == 1
}

// A former leader answers with the end offsets that it had when it lost contact with the cluster.
func TestAStaleEndOffsetDoesNotShortenTheRestoredState(t *testing.T) {
	for _, suffix := range []string{"-state", "-blocks", "-plans", "-input"} {
		t.Run(suffix[1:], func(t *testing.T) {
			s := newScenario(t, nil)
			first := s.start(s.onKafka, nil)
			s.advance()
			topic := s.app + suffix
			old, err := kadm.NewClient(s.client).ListCommittedOffsets(t.Context(), topic)
			s.must(err)
			s.advance()
			s.advance()
			first.stop()

			var joined atomic.Bool
			var stale atomic.Int32
			s.proxy.Handle(func(c *kafkaproxy.Call) {
				c.Forward()
				joined.CompareAndSwap(false, c.Key() == kmsg.SyncGroup)
				req, _ := c.Request.(*kmsg.ListOffsetsRequest)
				resp, ok := c.Response.(*kmsg.ListOffsetsResponse)
				if !ok || !joined.Load() || len(resp.Topics) == 0 || req.Topics[0].Topic != topic || req.Topics[0].Partitions[0].Timestamp != -1 || stale.Add(1) > 4 {
					return
				}
				for i, p := range resp.Topics[0].Partitions {
					if resp.Topics[0].Partitions[i].Offset = old[topic][p.Partition].Offset; suffix == "-plans" {
						resp.Topics[0].Partitions[i].Offset = 0
					}
				}
			})
			s.start(s.onKafka, nil)
			s.advance()
			if s.finish(); stale.Load() == 0 {
				t.Error("no end offset was stale")
			}
		})
	}
}

// Just after the topics are created, one broker has their metadata and another does not.
func TestTheFirstStartWaitsUntilAllBrokersKnowTheTopics(t *testing.T) {
	s := newScenario(t, nil)
	var listed atomic.Bool
	var hidden atomic.Int32
	s.proxy.Handle(func(c *kafkaproxy.Call) {
		c.Forward()
		switch resp := c.Response.(type) {
		case *kmsg.ListOffsetsResponse:
			if len(resp.Topics) > 0 && resp.Topics[0].Topic == s.app+"-state" && !listed.Swap(true) {
				resp.Topics[0].Partitions[0].ErrorCode = kerr.NotLeaderForPartition.Code // so the client asks for metadata
			}
		case *kmsg.MetadataResponse:
			for i := range resp.Topics {
				if topic := &resp.Topics[i]; listed.Load() && *topic.Topic == s.app+"-state" && hidden.Add(1) <= 3 {
					topic.ErrorCode, topic.Partitions = kerr.UnknownTopicOrPartition.Code, nil
				}
			}
		}
	})
	s.start(s.onKafka, nil)
	s.advance()
	if s.finish(); hidden.Load() == 0 {
		t.Error("the topic was never hidden")
	}
}

func TestTheRecordsOfAnAddedPartitionAreNotLate(t *testing.T) {
	for _, runner := range []string{"direct", "kafka"} {
		t.Run(runner, func(t *testing.T) {
			s := newScenario(t, nil)
			if runner == "direct" {
				s.start(s.onDirect(), nil)
			} else {
				s.start(s.onKafka, nil)
				s.start(s.onKafka, nil)
			}
			// The first new partitions are assigned to tasks without a partition, and later ones to tasks that already have
			// one.
			for _, n := range []int32{6, 8} {
				s.advance()
				admin := kadm.NewClient(s.client)
				updated, err := admin.UpdatePartitions(t.Context(), int(n), s.input)
				s.must(err)
				s.must(updated.Error())
				s.await("the producer knows the new partitions", func() bool {
					s.client.PurgeTopicsFromProducing(s.input)
					ends, err := admin.ListEndOffsets(t.Context(), s.input)
					return err == nil && ends.Error() == nil && len(ends[s.input]) == int(n)
				})
				s.partitions.Store(n)
				for range 20 {
					s.write()
				}
			}
			s.advance()
			s.finish()
		})
	}
}

var faults = flag.Int("faults", 0, "how many random faults each run of TestRandomFaults injects")

// An injector injects faults into the first requests of each type, and then into random requests.
type injector struct {
	// unnoticed reports whether a delayed duplicate of a request may be delivered even though the client received a
	// response.
	unnoticed func(kmsg.Key) bool

	mu    sync.Mutex
	next  time.Time
	total int
	byKey map[string]int
}

func (in *injector) due(key kmsg.Key) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	n, rare := in.byKey[key.Name()], in.byKey[key.Name()] < 4 && rand.N(3) == 0
	if n > 0 && !rare && (time.Now().Before(in.next) || n > 2*in.total/len(in.byKey)) {
		return false
	}
	in.next, in.total = time.Now().Add(150*time.Millisecond), in.total+1
	in.byKey[key.Name()]++
	return true
}

func (in *injector) handle(c *kafkaproxy.Call) {
	if !in.due(c.Key()) {
		c.Forward()
		return
	}
	delay := rand.N(400 * time.Millisecond)
	later := func() { time.AfterFunc(delay, c.Replay) }
	switch fault := rand.N(4); {
	case fault == 0: // a delay, so requests on other connections overtake this one
		time.Sleep(delay)
		c.Forward()
	case fault == 1: // the response is lost, so the retry is a duplicate
		c.Forward()
		c.Response = nil
	case fault == 2 && in.unnoticed(c.Key()):
		c.Forward()
		later()
	default: // the retry overtakes the original
		later()
	}
}

func TestRandomFaults(t *testing.T) {
	if *faults == 0 {
		t.Skip("enable with: .ci/soak faults (or -faults=200)")
	}
	// A process may fail if its first connection fails, but no fault may be reported as lost or corrupt data.
	tolerated := func(err error) bool {
		return err != nil && !slices.ContainsFunc([]string{"lost", "damaged", "corrupt", "gone"}, func(word string) bool { return strings.Contains(err.Error(), word) })
	}
	run := func(s *scenario, in *injector, starters ...starter) {
		in.byKey = map[string]int{}
		s.proxy.Handle(in.handle)
		var workers []worker
		for _, start := range starters {
			workers = append(workers, s.start(start, tolerated))
		}
		for round := 1; round <= 4; round++ { // each restart adds requests to leave the group, rejoin and restore
			s.writeUntil("enough faults are injected", func() bool {
				time.Sleep(20 * time.Millisecond)
				in.mu.Lock()
				defer in.mu.Unlock()
				return in.total >= round**faults/4
			})
			s.advance()
			i := round % len(workers)
			workers[i].stop()
			workers[i] = s.start(starters[i], tolerated)
		}
		s.proxy.Handle(nil)
		s.finish()
		in.mu.Lock()
		defer in.mu.Unlock()
		s.t.Logf("%d faults in %d request types: %v", in.total, len(in.byKey), in.byKey)
	}
	// Networks do not duplicate a request without the client's knowledge, but a proxy might. Two requests cannot
	// tolerate that: EndTxn without KIP-890, and the sink's InitProducerID, which would abort a prepared transaction.
	t.Run("runner", func(t *testing.T) {
		eachProtocol(t, func(s *scenario, kafka3 bool) {
			run(s, &injector{unnoticed: func(key kmsg.Key) bool { return !kafka3 || key != kmsg.EndTxn }}, s.onKafka, s.onKafka)
		})
	})
	t.Run("sink", func(t *testing.T) {
		s := newScenario(t, nil)
		run(s, &injector{unnoticed: func(key kmsg.Key) bool { return key != kmsg.InitProducerID }}, s.onDirect())
	})
}
