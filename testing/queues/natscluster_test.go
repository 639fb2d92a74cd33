package queues

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

const natsClusterURL = "nats://127.0.0.1:25630,nats://127.0.0.1:25631,nats://127.0.0.1:25632"

func serveNATSNode(dir string) {
	opts, err := server.ProcessConfigFile(filepath.Join(dir, "nats.conf"))
	if err != nil {
		panic(err)
	}
	s, err := server.NewServer(opts)
	if err != nil {
		panic(err)
	}
	s.ConfigureLogger()
	s.Start()
	s.WaitForShutdown()
}

// startNATSCluster starts three servers, and returns them by name.
func startNATSCluster(t *testing.T) (map[string]*process, jetstream.JetStream) {
	nodes := map[string]*process{}
	for i := range 3 {
		dir, name, address := t.TempDir(), fmt.Sprint("n", i), fmt.Sprint("127.0.0.1:", 25630+i)
		must(t, os.WriteFile(filepath.Join(dir, "nats.conf"), fmt.Appendf(nil, `
			server_name: %s
			listen: %q
			jetstream { store_dir: %q }
			cluster { name: c, listen: "127.0.0.1:%d", routes: ["nats://127.0.0.1:25633", "nats://127.0.0.1:25634", "nats://127.0.0.1:25635"] }
		`, name, address, dir, 25633+i), 0o666))
		nodes[name] = startProcess(t, address, func() *exec.Cmd { return subprocess("nats-node", dir) })
	}
	conn, err := nats.Connect(natsClusterURL, nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond))
	must(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(time.Second))
	must(t, err)
	return nodes, js
}

// storedBodies returns the messages of a subject, up to a sequence number. It uses no consumer: creating one needs the
// cluster's metadata leader, whose election can end later than that of the stream's leader.
func storedBodies(t *testing.T, stream jetstream.Stream, subject string, last uint64) []string {
	var bodies []string
	for sequence := uint64(1); sequence <= last; sequence++ {
		var m *jetstream.RawStreamMsg
		eventually(t, fmt.Sprint("message ", sequence), func() bool {
			var err error
			m, err = stream.GetMsg(t.Context(), sequence)
			return err == nil
		})
		if m.Subject == subject {
			bodies = append(bodies, string(m.Data))
		}
	}
	return bodies
}

// A job copies messages within a replicated stream, so each kill interrupts both its source and its sink.
func TestNATSClusterLeaderKilled(t *testing.T) {
	thorough.SkipUnlessFull(t, "waits for leader elections")
	nodes, js := startNATSCluster(t)
	var stream jetstream.Stream
	eventually(t, "the stream", func() bool {
		var err error
		stream, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3, Duplicates: time.Hour})
		return err == nil
	})
	cluster := natsio.Server{URL: natsClusterURL}
	input := natsio.Source(natsio.Options{Server: cluster, Stream: "S", Subjects: []string{"s.in"}})
	var p model.Pipeline
	transforms.Write(message.Read(&p, input, message.Options[string]{Codec: message.Text()}),
		natsio.Sink(natsio.SinkOptions[string]{Server: cluster, Subject: func(string) string { return "s.out" }, Codec: message.Text()}))
	opts := jobOptions(t.TempDir())
	opts.Restart = restart.None{} // the connectors must outlast an election by themselves
	job, err := millrace.Start(t.Context(), &p, opts)
	must(t, err)
	t.Cleanup(func() { <-job.Done() })

	publishing, stopPublishing := context.WithCancel(t.Context())
	published := make(chan int, 1)
	go func() {
		n := 0
		for ; publishing.Err() == nil; n++ {
			for t.Context().Err() == nil { // retry until the message is acknowledged, so that the count is exact
				if _, err := js.Publish(t.Context(), "s.in", []byte("e"+strconv.Itoa(n)), jetstream.WithMsgID(strconv.Itoa(n))); err == nil {
					break
				}
				time.Sleep(50 * time.Millisecond)
			}
			time.Sleep(time.Millisecond)
		}
		published <- n
	}()
	var info *jetstream.StreamInfo
	await := func(what string, holds func() bool) {
		eventually(t, what, func() bool {
			select {
			case <-job.Done():
				_, err := job.Wait()
				t.Fatal("the job ended: ", err)
			default:
			}
			info, err = stream.Info(t.Context(), jetstream.WithSubjectFilter(">"))
			return err == nil && info.Cluster.Leader != "" && holds()
		})
	}
	awaitCopyOfInput := func() {
		await("a leader", func() bool { return true })
		stored := info.State.Subjects["s.in"]
		await("new copies", func() bool { return info.State.Subjects["s.out"] > stored+100 })
	}
	for i := range max(*serverKills, 2) {
		awaitCopyOfInput()
		await("the replicas", func() bool {
			return !slices.ContainsFunc(info.Cluster.Replicas, func(r *jetstream.PeerInfo) bool { return !r.Current })
		})
		leader := nodes[info.Cluster.Leader]
		if leader.kill(); i%2 == 0 { // otherwise the server returns during the election
			awaitCopyOfInput()
		}
		leader.start()
	}
	awaitCopyOfInput()
	stopPublishing()
	n := <-published
	await("all copies", func() bool { return info.State.Subjects["s.out"] >= uint64(n) })
	got := storedBodies(t, stream, "s.out", info.State.LastSeq)
	sameElements(t, got, events(0, n))
	t.Logf("%d messages copied exactly once; in order: %v", n, slices.Equal(got, events(0, n)))
}

func TestNATSWithoutAQuorumIsAnOutage(t *testing.T) {
	thorough.SkipUnlessFull(t, "waits for leader elections")
	nodes, js := startNATSCluster(t)
	var stream jetstream.Stream
	eventually(t, "the stream", func() bool {
		var err error
		stream, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, Replicas: 3, Duplicates: time.Hour})
		return err == nil
	})
	cluster := natsio.Server{URL: natsClusterURL}
	input := natsio.Source(natsio.Options{Server: cluster, Stream: "S"})
	splits, err := input.Splits(t.Context(), 1)
	must(t, err)
	commitTo := func(subject string) error {
		output := natsio.Sink(natsio.SinkOptions[string]{Server: cluster, Subject: func(string) string { return subject }, Codec: message.Text()})
		w, err := output.Open(t.Context(), sink.Shard{Of: 1})
		must(t, err)
		must(t, w.Write(t.Context(), new("e"), &model.Meta{}))
		data, err := w.Prepare(t.Context())
		must(t, err)
		return output.Commit(t.Context(), []sink.Committable{{Data: data}})
	}
	if err := commitTo("typo"); err == nil || outage.Is(err) {
		t.Errorf("a subject without a stream: got %v, want an error that is not an outage", err)
	}

	for name, node := range nodes {
		if name != "n0" {
			node.kill()
		}
	}
	if err := commitTo("s.out"); !outage.Is(err) {
		t.Errorf("committing: %v is not an outage", err)
	}
	if _, err := input.Open(t.Context(), splits[0]); !outage.Is(err) {
		t.Errorf("reading: %v is not an outage", err)
	}

	nodes["n1"].start()
	eventually(t, "a leader", func() bool {
		info, err := stream.Info(t.Context())
		return err == nil && info.Cluster.Leader != ""
	})
	must(t, commitTo("s.out"))
}
