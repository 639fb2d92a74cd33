package kafkaio_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/testing/killtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

var (
	kills   = flag.Int("kills", 5, "the number of processes to kill")
	records = flag.Int("records", 100_000, "how many records the killed processes read")
)

// countingProgram counts the records of a topic by key and minute, and writes the counts to a second topic. It copies some
// records to a third topic. Finally, it writes the records that read_committed consumers see in both output topics to a
// file.
var countingProgram = killtest.Program{
	Name:    "counting",
	Prepare: fillTopic,
	Run:     countTopic,
	Outputs: []string{"seen"},
}

func TestMain(m *testing.M) { os.Exit(killtest.Main(m, countingProgram)) }

func TestKilledProcessesWriteEachRecordOnce(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it kills processes at random")
	n := *kills
	if thorough.Quick() {
		n = 1
	}
	countingProgram.Test(t, n)
}

// fillTopic creates and fills the topics, and records their location in folder.
func fillTopic(folder string) error {
	address := os.Getenv("MILLRACE_KAFKA")
	if address == "" {
		broker, err := kfake.NewCluster(kfake.NumBrokers(1)) // runs until the test process exits
		if err != nil {
			return err
		}
		address = broker.ListenAddrs()[0]
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		topic := fmt.Sprintf("killed-%d", time.Now().UnixNano())
		whole, err := fill(client, topic)
		if err != nil {
			return err
		}
		if whole {
			fmt.Println("the input is written") // .ci/soak then starts to restart the broker
			return os.WriteFile(filepath.Join(folder, "topic"), []byte(address+" "+topic), 0o666)
		}
	}
}

// fill creates the topics, and writes the records to the input topic. It returns false if records were duplicated,
// which can happen if the broker restarts meanwhile.
func fill(client *kgo.Client, topic string) (whole bool, err error) {
	admin := kadm.NewClient(client)
	if err := retryOnNetworkError(func() error {
		made, err := admin.CreateTopics(context.Background(), 2, 1, nil, topic, topic+".counts", topic+".copies")
		if err == nil {
			err = made.Error()
		}
		return err
	}); err != nil {
		return false, err
	}
	var failed atomic.Pointer[error]
	for i := range *records {
		client.Produce(context.Background(), &kgo.Record{
			Topic: topic, Key: fmt.Append(nil, "key ", i%97), Value: fmt.Append(nil, i), Timestamp: timestampAtSecond(i / 100),
		}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.Store(&err)
			}
		})
	}
	if err := client.Flush(context.Background()); err != nil {
		return false, err
	}
	if err := failed.Load(); err != nil {
		return false, *err
	}
	var ends kadm.ListedOffsets
	err = retryOnNetworkError(func() (err error) {
		ends, err = admin.ListEndOffsets(context.Background(), topic)
		return err
	})
	var there int64
	ends.Each(func(o kadm.ListedOffset) { there += o.Offset })
	if err == nil && there != int64(*records) {
		fmt.Fprintf(os.Stderr, "the broker has %d records of %d; they are written again\n", there, *records)
	}
	return there == int64(*records), err
}

func countTopic(folder string) error {
	where, err := os.ReadFile(filepath.Join(folder, "topic"))
	if err != nil {
		return err
	}
	address, topic, _ := strings.Cut(string(where), " ")
	cluster := kafkaio.Cluster{Brokers: []string{address}}
	p := countAndCopy(cluster, topic)
	if _, err := (direct.Runner{
		Parallelism: 2,
		Checkpoints: direct.Checkpoints{Dir: filepath.Join(folder, "state"), Every: 20 * time.Millisecond},
		Restart:     restart.FixedDelay{Attempts: 60, Delay: time.Second}, // long enough for the broker to restart
	}).Run(context.Background(), p); err != nil {
		return err
	}

	lines, err := readCommittedOutput(cluster, topic)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, "seen"), []byte(strings.Join(lines, "")), 0o666)
}

func readAll(p *model.Pipeline, cluster kafkaio.Cluster, topics ...string) model.PCollection[kafkaio.Record] {
	src := kafkaio.Source(kafkaio.ReadOptions{Cluster: cluster, Topics: topics, Start: kafkaio.Earliest(), ToEnd: true})
	return transforms.Read(p, source.WithWatermarks(src, source.BoundedOutOfOrderness(10*time.Second)))
}

// countAndCopy returns the pipeline. Its output depends only on its input.
func countAndCopy(cluster kafkaio.Cluster, topic string) *model.Pipeline {
	var p model.Pipeline
	in := readAll(&p, cluster, topic)
	minutes := transforms.Window(in, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}})
	counts := transforms.Count(transforms.Map(minutes, func(r kafkaio.Record) string { return string(r.Key) }))
	kafkaio.Write(transforms.MapElement(counts, func(e model.Element[model.KV[string, int64]]) kafkaio.Record {
		return kafkaio.Record{Key: []byte(e.Value.Key), Value: fmt.Appendf(nil, "%v %s %d", e.Window, e.Value.Key, e.Value.Value)}
	}), kafkaio.WriteOptions{Cluster: cluster, Topic: topic + ".counts"})
	kafkaio.Write(transforms.Filter(in, func(r kafkaio.Record) bool { return strings.HasSuffix(string(r.Value), "7") }),
		kafkaio.WriteOptions{Cluster: cluster, Topic: topic + ".copies"})
	return &p
}

// readCommittedOutput returns the pipeline's output, as read_committed consumers see it.
func readCommittedOutput(cluster kafkaio.Cluster, topic string) ([]string, error) {
	if err := waitUntilVisible(cluster, topic+".counts", topic+".copies"); err != nil {
		return nil, err
	}
	var p model.Pipeline
	return direct.Collect(context.Background(), transforms.Map(readAll(&p, cluster, topic+".counts", topic+".copies"), func(r kafkaio.Record) string {
		return r.Topic[len(topic):] + " " + string(r.Value) + "\n"
	}))
}

// waitUntilVisible waits until all committed records are visible, which may be shortly after the broker acknowledges the commit.
func waitUntilVisible(cluster kafkaio.Cluster, topics ...string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Brokers...))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for {
		var ends, shown kadm.ListedOffsets
		if err := retryOnNetworkError(func() (err error) {
			if ends, err = admin.ListEndOffsets(context.Background(), topics...); err == nil {
				shown, err = admin.ListCommittedOffsets(context.Background(), topics...)
			}
			return err
		}); err != nil {
			return err
		}
		if reflect.DeepEqual(ends.KOffsets(), shown.KOffsets()) {
			return nil
		}
	}
}

// retryOnNetworkError retries ask on network errors, because the broker may still be starting. The deadline allows for
// several restarts in a row, since the client's backoff can miss the few seconds between two of them.
func retryOnNetworkError(ask func() error) error {
	for deadline := time.Now().Add(5 * time.Minute); ; {
		err := ask()
		var network net.Error
		if !errors.As(err, &network) || time.Now().After(deadline) {
			return err
		}
	}
}
