package kafka_test

import (
	"context"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/runners/kafka"
)

// refusingUntil refuses a worker's connections until up is set.
func refusingUntil(up *atomic.Bool) func(*kafka.Runner) {
	return func(r *kafka.Runner) {
		dial := r.Dial
		r.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if !up.Load() {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			return dial(ctx, network, address)
		}
	}
}

func (m *member) waitsForCluster() {
	m.w.until("the worker waits for the cluster", func() bool { return strings.Contains(m.said(), "the cluster is not available") })
}

func TestAWorkerWaitsForAClusterThatIsStarting(t *testing.T) {
	w := newKafkaTestEnv(t)
	var up atomic.Bool
	m, stopped := w.start(refusingUntil(&up)), w.start(refusingUntil(&up))
	m.waitsForCluster()
	stopped.waitsForCluster()
	stopped.stop()
	w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Err: kerr.InvalidReplicationFactor, Count: 2})
	up.Store(true)
	w.finish(m)
}

func TestAWorkerWaitsForABrokerThatIsSilentForTenSeconds(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for a request to time out")
	w := newKafkaTestEnv(t)
	answering, answer := context.WithCancel(t.Context())
	defer answer()
	w.cluster.ControlKey(kmsg.ApiVersions.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.SleepControl(func() { <-answering.Done() })
		return nil, nil, false
	})
	m := w.start(nil)
	m.waitsForCluster()
	answer()
	w.finish(m)
}

// refuseSettings makes the cluster reject new topics that have a setting for which refuses is true.
func (w *kafkaTestEnv) refuseSettings(refuses func(name string, value int) bool) {
	w.cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		topic := r.(*kmsg.CreateTopicsRequest).Topics[0]
		for _, c := range topic.Configs {
			if n, _ := strconv.Atoi(*c.Value); refuses(c.Name, n) {
				resp := r.ResponseKind().(*kmsg.CreateTopicsResponse)
				resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: kerr.PolicyViolation.Code, ErrorMessage: new(c.Name + " is not allowed")}}
				return resp, nil, true
			}
		}
		return nil, nil, false
	})
}

// topicSetting returns a setting that a topic overrides, or "".
func (w *kafkaTestEnv) topicSetting(topic, name string) string {
	configs, err := kadm.NewClient(w.client()).DescribeTopicConfigs(w.t.Context(), topic)
	w.must(err)
	for _, c := range configs[0].Configs {
		if c.Key == name && c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			return c.MaybeValue()
		}
	}
	return ""
}

func TestSegmentsAreAsSmallAsTheClusterAllows(t *testing.T) {
	for name, c := range map[string]struct {
		refuses func(string, int) bool
		want    string
	}{
		"no policy":           {func(string, int) bool { return false }, "16777216"},
		"a minimum of 50 MiB": {func(name string, n int) bool { return name == "segment.bytes" && n < 50<<20 }, "67108864"},
		"no segment settings": {func(name string, _ int) bool { return strings.HasPrefix(name, "segment.") }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newKafkaTestEnv(t)
			w.refuseSettings(c.refuses)
			w.finish(w.start(nil))
			for _, topic := range []string{"app-blocks", "app-state"} {
				if got := w.topicSetting(topic, "segment.bytes"); got != c.want {
					t.Errorf("%s has segment.bytes=%q, want %q", topic, got, c.want)
				}
			}
		})
	}
}

func TestLargeSegmentsOfExistingTopicsAreAWarning(t *testing.T) {
	w := newKafkaTestEnv(t)
	w.must(w.cluster.CreateTopic("app-blocks", groups, map[string]string{"retention.ms": "-1", "segment.bytes": "1073741824"}))
	m := w.start(nil)
	if m.has(groups); strings.Count(m.said(), "set its segment.bytes") != 1 {
		t.Errorf("the log is %s", m.said())
	}
}

func TestUnsuitableServicesAreRejectedAtStartup(t *testing.T) {
	t.Run("limited retention", func(t *testing.T) {
		w := newKafkaTestEnv(t)
		w.refuseSettings(func(name string, n int) bool { return name == "retention.ms" && n < 0 })
		w.start(nil).fails("retention.ms is not allowed", "kafka-services.md")
	})
	t.Run("DeleteRecords is missing", func(t *testing.T) {
		versions := kversion.V3_7_0()
		versions.SetMaxKeyVersion(kmsg.DeleteRecords.Int16(), -1)
		newKafkaTestEnv(t, kfake.MaxVersions(versions)).start(nil).fails("does not support DeleteRecords")
	})
	t.Run("DeleteRecords is refused", func(t *testing.T) {
		w := newKafkaTestEnv(t)
		w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteRecords}, Err: kerr.PolicyViolation, Count: -1})
		w.start(nil).fails("does not support DeleteRecords")
	})
}

// By default, a broker failover takes one and a half session timeouts. The new coordinator then restarts the session
// timers, which this test simulates with a long session timeout on the broker.
func TestAWorkerKeepsItsStateWhileTheCoordinatorFailsOver(t *testing.T) {
	const session = time.Second
	w := newKafkaTestEnv(t)
	w.cluster.ControlKey(kmsg.JoinGroup.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		r.(*kmsg.JoinGroupRequest).SessionTimeoutMillis = 60_000
		return nil, nil, false
	})
	m := w.start(func(r *kafka.Runner) { r.SessionTimeout = session })
	w.reads(500)
	var recovered atomic.Bool
	end := time.Now().Add(2 * session)
	w.cluster.ControlKey(kmsg.Heartbeat.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		w.cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ErrorCode = kerr.CoordinatorNotAvailable.Code
		recovered.Store(time.Now().After(end))
		return resp, nil, !recovered.Load()
	})
	w.until("a heartbeat succeeds", recovered.Load)
	if w.finish(m); m.Report().Restart.Restarts > 0 {
		t.Errorf("the worker has rejoined: %s", m.Report().Restart.LastFailure)
	}
}

func TestUncleanLeaderElectionIsDisabledOrAWarning(t *testing.T) {
	const setting = "unclean.leader.election.enable"
	for isRefused, want := range map[bool]string{false: "false", true: ""} {
		t.Run("refused "+strconv.FormatBool(isRefused), func(t *testing.T) {
			w := newKafkaTestEnv(t)
			w.must(w.cluster.CreateTopic("app-blocks", groups, map[string]string{"retention.ms": "-1", setting: "true"}))
			w.refuseSettings(func(name string, _ int) bool { return isRefused && name == setting })
			m := w.start(nil)
			m.has(groups)
			if strings.Count(m.said(), "set its "+setting) != 1 {
				t.Errorf("the log is %s", m.said())
			}
			if got := w.topicSetting("app-state", setting); got != want {
				t.Errorf("the new topic has %s=%q, want %q", setting, got, want)
			}
		})
	}
}
