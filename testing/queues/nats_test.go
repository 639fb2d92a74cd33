package queues

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sinktest"
	"github.com/millrace/millrace/testing/sourcetest"
)

const natsAddress = "127.0.0.1:25620"

var natsServer = natsio.Server{URL: "nats://user:hunter2@" + natsAddress}

func natsSource() source.Source[message.Message] {
	return natsio.Source(natsio.Options{Server: natsServer, Stream: "S"})
}

func serveNATS(dir string) {
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: 25620, JetStream: true, StoreDir: dir, Username: "user", Password: "hunter2"})
	if err != nil {
		panic(err)
	}
	s.Start()
	s.WaitForShutdown()
}

// A natsStream is a NATS server with a stream named S.
type natsStream struct {
	jetstream.Stream
	t      testing.TB
	js     jetstream.JetStream
	server *process
	dir    string
	config jetstream.StreamConfig
}

func startNATS(t testing.TB, config jetstream.StreamConfig) *natsStream {
	config.Name, config.Subjects = "S", []string{"s.>"}
	s := &natsStream{t: t, config: config, dir: t.TempDir()}
	s.server = startProcess(t, natsAddress, func() *exec.Cmd {
		if program := os.Getenv("MILLRACE_NATS"); program != "" { // another version than the embedded one
			return exec.Command(program, "-a", "127.0.0.1", "-p", "25620", "-js", "-sd", s.dir, "--user", "user", "--pass", "hunter2")
		}
		return subprocess("nats-server", s.dir)
	})
	conn, err := nats.Connect(natsServer.URL, nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond))
	must(t, err)
	t.Cleanup(conn.Close)
	s.js, err = jetstream.New(conn)
	must(t, err)
	s.Stream, err = s.js.CreateStream(t.Context(), config)
	must(t, err)
	return s
}

func (s *natsStream) recreate() {
	// After its last stream is deleted, the server removes the account's directories in the background, and the
	// creation of a stream meanwhile can fail. A second stream keeps the directories.
	_, err := s.js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: "KEEP"})
	must(s.t, err)
	must(s.t, s.js.DeleteStream(s.t.Context(), "S"))
	_, err = s.js.CreateStream(s.t.Context(), s.config)
	must(s.t, err)
}

func (s *natsStream) restart() {
	reconnects := s.js.Conn().Stats().Reconnects
	s.server.restart()
	eventually(s.t, "a reconnection", func() bool { return s.js.Conn().Stats().Reconnects > reconnects && s.js.Conn().IsConnected() })
}

func (s *natsStream) tryPublish(subject string, bodies []string) error {
	var acks []jetstream.PubAckFuture
	for _, body := range bodies {
		ack, err := s.js.PublishAsync(subject, []byte(body))
		if err != nil {
			return err
		}
		acks = append(acks, ack)
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		}
	}
	return nil
}

func (s *natsStream) publish(subject string, bodies ...string) {
	must(s.t, s.tryPublish(subject, bodies))
}

func (s *natsStream) delete(sequence uint64) { must(s.t, s.DeleteMsg(s.t.Context(), sequence)) }

func (s *natsStream) messages() (list []*jetstream.RawStreamMsg) {
	info, err := s.Info(s.t.Context())
	must(s.t, err)
	for i := range info.State.Msgs {
		m, err := s.GetMsg(s.t.Context(), info.State.FirstSeq+i)
		must(s.t, err)
		list = append(list, m)
	}
	return list
}

func firstSplit(t testing.TB, src source.Source[message.Message]) source.Split {
	splits, err := src.Splits(t.Context(), 1)
	must(t, err)
	return splits[0]
}

// readBacklog reads the messages that are currently in the stream, up to the given limit.
func readBacklog(t testing.TB, src source.Source[message.Message], from source.Split, limit int) (bodies []string, at source.Split, err error) {
	r, err := src.Open(t.Context(), from)
	if err != nil {
		return nil, from, err
	}
	defer r.Close()
	backlog := r.(source.Backlogged)
	must(t, backlog.MarkBacklog(t.Context()))
	eventually(t, "the backlog", func() bool {
		_, err = r.Read(t.Context(), limit-len(bodies), func(m *message.Message, _ model.Timestamp) { bodies = append(bodies, string(m.Data)) })
		return err != nil || len(bodies) == limit || backlog.BacklogRead()
	})
	return bodies, r.Position(), err
}

func TestNATSSourceContract(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	for i := range 12 {
		_, err := s.js.Publish(t.Context(), fmt.Sprintf("s.%d.x", i%3), []byte(strconv.Itoa(i)), jetstream.WithMsgID(strconv.Itoa(i)))
		must(t, err)
	}
	var all, selected []message.Message
	for _, m := range s.messages() {
		all = append(all, message.Message{ID: fmt.Sprint(m.Sequence), Topic: m.Subject, Data: m.Data, Time: m.Time, Attributes: map[string]string{"Nats-Msg-Id": string(m.Data)}})
		if m.Subject != "s.2.x" {
			selected = append(selected, all[len(all)-1])
		}
	}
	sourcetest.Check(t, natsSource(), all)
	sourcetest.Check(t, natsio.Source(natsio.Options{Server: natsServer, Stream: "S", Subjects: []string{"*.0.*", "s.1.>", "s.2", "s.2.x.>"}}), selected)
}

// In each scenario, the stream contains e1 to e5. A job reads e1 and e2, and is restored after a change to the stream.
func TestNATSDetectsChangesDuringDowntime(t *testing.T) {
	for _, c := range []struct {
		name     string
		change   func(*natsStream)
		err      string
		skipping string // the messages read with SkipRemoved, or "fails"
	}{
		{"retention removes read messages", func(s *natsStream) { s.publish("s.a", "e6", "e7") }, "", "e3 e4 e5 e6 e7"},
		{"retention removes unread messages", func(s *natsStream) { s.publish("s.a", "e6", "e7", "e8") }, "numbers 3 to 3 are missing", "e4 e5 e6 e7 e8"},
		{"interior delete", func(s *natsStream) { s.delete(4) }, "numbers 4 to 4 are missing", "e3 e5"},
		{"last message deleted", func(s *natsStream) { s.delete(5) }, "numbers 5 to 5 are missing", "e3 e4"},
		{"purge", func(s *natsStream) { must(s.t, s.Purge(s.t.Context())) }, "3 messages removed", ""},
		{"recreated empty", (*natsStream).recreate, "recreated", "fails"},
		{"recreated and refilled", func(s *natsStream) { s.recreate(); s.publish("s.a", events(1, 5)...) }, "recreated", "fails"},
		{"recreated and trimmed", func(s *natsStream) { s.recreate(); s.publish("s.a", events(1, 7)...) }, "rename the transform", "fails"},
		{"server restarts around an update", func(s *natsStream) {
			s.publish("s.a", "e6", "e7")
			s.restart()
			s.config.Description = "updated"
			_, err := s.js.UpdateStream(s.t.Context(), s.config)
			must(s.t, err)
			s.restart()
		}, "", "e3 e4 e5 e6 e7"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := startNATS(t, jetstream.StreamConfig{MaxMsgs: 5})
			s.publish("s.a", events(1, 5)...)
			opts := natsio.Options{Server: natsServer, Stream: "S", Subjects: []string{"s.a"}}
			_, at, err := readBacklog(t, natsio.Source(opts), firstSplit(t, natsio.Source(opts)), 2)
			must(t, err)
			c.change(s)
			_, _, err = readBacklog(t, natsio.Source(opts), at, 100)
			if c.err == "" && err != nil || c.err != "" && (!errors.Is(err, source.ErrChanged) || !strings.Contains(err.Error(), c.err)) {
				t.Errorf("got %v, want %q", err, c.err)
			}
			opts.SkipRemoved = true
			got, _, err := readBacklog(t, natsio.Source(opts), at, 100)
			if err != nil {
				got = []string{"fails"}
			}
			if strings.Join(got, " ") != c.skipping {
				t.Errorf("with SkipRemoved: got %v (%v), want %s", got, err, c.skipping)
			}
		})
	}
}

func TestNATSAcceptsGapsThatPrecedeTheJob(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	s.publish("s.a", events(1, 6)...)
	s.delete(1)
	s.delete(3)
	s.delete(6)
	got, _, err := readBacklog(t, natsSource(), firstSplit(t, natsSource()), 100)
	must(t, err)
	sameElements(t, got, []string{"e2", "e4", "e5"})
}

func TestNATSDetectsLossAfterStartingOnAnEmptyStream(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{MaxMsgs: 1})
	at := firstSplit(t, natsSource())
	s.publish("s.a", "e1", "e2")
	if _, _, err := readBacklog(t, natsSource(), at, 100); !errors.Is(err, source.ErrChanged) {
		t.Errorf("got %v", err)
	}
}

func TestNATSToEnd(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	src := natsio.Source(natsio.Options{Server: natsServer, Stream: "S", ToEnd: true})
	want := func(from source.Split, bodies string, wantErr error) {
		t.Helper()
		r, err := src.Open(t.Context(), from)
		must(t, err)
		defer r.Close()
		var got string
		var status source.Status
		eventually(t, "the end", func() bool {
			status, err = r.Read(t.Context(), 100, func(m *message.Message, _ model.Timestamp) { got += string(m.Data) })
			return status.Done || err != nil
		})
		if got != bodies || !errors.Is(err, wantErr) {
			t.Errorf("read %q with error %v, want %q and %v", got, err, bodies, wantErr)
		}
	}
	empty := firstSplit(t, src)
	s.publish("s.a", "a", "b", "c")
	three := firstSplit(t, src)
	s.publish("s.a", "d")
	want(empty, "", nil)
	want(three, "abc", nil)

	s.delete(4) // before the start, so not a loss
	gapAtEnd := firstSplit(t, src)
	want(gapAtEnd, "abc", nil)
	s.publish("s.a", "e")
	want(gapAtEnd, "abc", nil)

	s.delete(3) // after the start
	want(three, "ab", source.ErrChanged)

	src = natsio.Source(natsio.Options{Server: natsServer, Stream: "S", ToEnd: true, Subjects: []string{"s.none"}})
	want(firstSplit(t, src), "", nil)
	must(t, s.Purge(t.Context()))
	want(firstSplit(t, src), "", nil)
}

// The replicas of a stream without a leader answer with their own last sequence number, which may be too low.
func TestNATSTakesItsEndOnlyFromALeader(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	replica, err := s.js.Conn().Subscribe("$JS.lagging.API.STREAM.INFO.S", func(m *nats.Msg) {
		_ = m.Respond([]byte(`{"config":{"name":"S","retention":"limits"},"state":{"last_seq":1},"cluster":{"replicas":[{"name":"n1"}]}}`))
	})
	must(t, err)
	defer replica.Unsubscribe()
	must(t, s.js.Conn().Flush())
	src := natsio.Source(natsio.Options{Server: natsio.Server{URL: natsServer.URL, Domain: "lagging"}, Stream: "S", ToEnd: true})
	if splits, err := src.Splits(t.Context(), 1); !strings.Contains(fmt.Sprint(err), "no leader") {
		t.Errorf("got %d splits and error %v", len(splits), err)
	}
}

func TestNATSLatestAndLag(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	s.publish("s.a", "old")
	src := natsio.Source(natsio.Options{Server: natsServer, Stream: "S", Latest: true})
	r, err := src.Open(t.Context(), firstSplit(t, src))
	must(t, err)
	defer r.Close()
	s.publish("s.a", events(0, 2000)...)
	eventually(t, "the lag", func() bool { return r.Progress() == source.Progress{Done: 1, Total: 2001} })
}

func TestNATSDetectsAStreamRecreatedWhileReading(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	r, err := natsSource().Open(t.Context(), firstSplit(t, natsSource()))
	must(t, err)
	defer r.Close()
	s.recreate()
	s.publish("s.a", "new")
	eventually(t, "an error", func() bool {
		_, err = r.Read(t.Context(), 1, func(*message.Message, model.Timestamp) { t.Error("read from the new stream") })
		return err != nil
	})
	if !errors.Is(err, source.ErrChanged) {
		t.Error(err)
	}
}

func TestNATSErrorsNameTheCauseWithoutSecrets(t *testing.T) {
	startNATS(t, jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy})
	for _, c := range [][3]string{
		{natsServer.URL, "S", "retention policy"},
		{natsServer.URL, "T", "stream not found"},
		{"nats://user:hunter3@" + natsAddress, "S", "Authorization"},
		{"nats://user:hunter/2@" + natsAddress, "S", "percent-encode"},
		{"nats://hunter2@127.0.0.1:25649", "S", "no servers"},
	} {
		got := failure(t, natsio.Source(natsio.Options{Server: natsio.Server{URL: c[0]}, Stream: c[1]}))
		if !strings.Contains(got, c[2]) || strings.Contains(got, "hunter") {
			t.Errorf("got %s, want %q", got, c[2])
		}
	}
}

func natsSink(subject string) sink.Sink[string] {
	return natsio.Sink(natsio.SinkOptions[string]{Server: natsServer, Subject: func(string) string { return subject }, Codec: message.Text()})
}

// exactlyOnce wraps a sink to hide its sink.Repeating interface, so that sinktest also checks for duplicates.
type exactlyOnce struct{ sink.Sink[string] }

func TestNATSSinkIsExactlyOnceWithinTheDuplicateWindow(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	places := 0
	sinktest.Check(t, events(0, 30), func(testing.TB) sinktest.Place[string] {
		// Each place has its own stream and subject, so that no message of an earlier place can appear in it.
		places++
		name := fmt.Sprint("place", places)
		stream, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name}})
		must(t, err)
		s.Stream = stream
		return sinktest.Place[string]{
			Sink: func() sink.Sink[string] { return exactlyOnce{natsSink(name)} },
			Read: func() (bodies []string, _ error) {
				for _, m := range s.messages() {
					bodies = append(bodies, string(m.Data))
				}
				return bodies, nil
			},
		}
	}, sinktest.Places(15))
}

func TestNATSSinkKeepsOrderAndRejectsBadSubjects(t *testing.T) {
	startNATS(t, jetstream.StreamConfig{})
	must(t, write(t.Context(), natsSink("s.a"), events(0, 1000)))
	if got, _, err := readBacklog(t, natsSource(), firstSplit(t, natsSource()), 2000); !slices.Equal(got, events(0, 1000)) {
		t.Errorf("got %v, %v", got, err)
	}
	for subject, want := range map[string]string{"s.a b": "invalid subject", "s.*": "invalid subject", "other": "a stream includes this subject"} {
		if err := write(t.Context(), natsSink(subject), events(0, 1)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v", subject, err)
		}
	}
}

func TestNATSKilled(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	killTest{
		source: "nats", batch: 2000, restartServer: s.restart, drained: func() bool { return true },
		publish: func(bodies []string) error { return s.tryPublish("s.a", bodies) },
	}.run(t)
}

// A server that loses unsynced messages, or is restored from an old backup, reuses the sequence numbers of the lost
// messages.
func TestNATSDetectsARollbackAndTheRemedyWorks(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	s.publish("s.a", "e1")
	backup, dir := t.TempDir(), t.TempDir()
	must(t, os.CopyFS(backup, os.DirFS(s.dir)))
	s.publish("s.a", "lost")
	stop := startCopying(t, natsSource(), dir)
	eventually(t, "the messages", func() bool { return len(committed(t, dir)) == 2 })
	stop()
	s.dir = backup
	s.restart()
	s.publish("s.a", "e2", "e3")
	opts := jobOptions(dir)
	if _, err := millrace.Run(t.Context(), copying(natsSource(), dir), opts); !strings.Contains(fmt.Sprint(err), "lost messages that were already read") {
		t.Fatal(err)
	}
	opts.AllowDroppedState = true
	job, err := millrace.Start(t.Context(), copying(natsSource(), dir, model.Name("Renamed")), opts)
	must(t, err)
	t.Cleanup(func() { <-job.Done() })
	eventually(t, "the new messages", func() bool { return slices.Contains(committed(t, dir), "e3") })
}

func TestNATSReadsAWorkQueueThroughAnotherStream(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{Retention: jetstream.WorkQueuePolicy})
	s.publish("s.a", events(0, 10)...)
	_, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: "S"}}})
	must(t, err)
	dir := t.TempDir()
	defer startCopying(t, natsio.Source(natsio.Options{Server: natsServer, Stream: "COPY"}), dir)()
	eventually(t, "the messages", func() bool { return len(committed(t, dir)) == 10 })
}
