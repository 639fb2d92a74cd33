package queues

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/mqttio"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
)

func wantRemedy(t *testing.T, err any, remedy string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), remedy) {
		t.Fatalf("got %v, want an error with %q", err, remedy)
	}
}

// awaitMQTTMessage publishes to a topic until the job that writes to dir has committed the message.
func awaitMQTTMessage(t *testing.T, topic, dir string) {
	eventually(t, "a message on "+topic, func() bool {
		must(t, write(t.Context(), mqttSink(topic, false), []string{"probe"}))
		return slices.Contains(committed(t, dir), "probe")
	})
}

func TestNATSSinkWritesOnceAStreamIncludesTheSubject(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	wantRemedy(t, write(t.Context(), natsSink("other"), events(0, 1)), "check that a stream includes this subject")

	s.config.Subjects = append(s.config.Subjects, "other")
	s.update()
	must(t, write(t.Context(), natsSink("other"), events(0, 1)))
	got, _, err := readBacklog(t, natsSource(), firstSplit(t, natsSource()), 10)
	must(t, err)
	sameElements(t, got, events(0, 1))
}

// embedNATS starts a server with the stream S, and returns its address with the user's password.
func embedNATS(t *testing.T, o *server.Options) (*server.Server, natsio.Server, jetstream.JetStream) {
	s, err := server.NewServer(o)
	must(t, err)
	s.Start()
	t.Cleanup(s.Shutdown)
	eventually(t, "the server", func() bool { return s.ReadyForConnections(time.Second) })
	url := "nats://u:p@" + s.Addr().String()
	conn, err := nats.Connect(url)
	must(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	must(t, err)
	_, err = js.CreateOrUpdateStream(t.Context(), jetstream.StreamConfig{Name: "S"})
	must(t, err)
	return s, natsio.Server{URL: url}, js
}

func natsOptions(dir string, permissions *server.Permissions) *server.Options {
	user := &server.User{Username: "u", Password: "p", Permissions: permissions}
	return &server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, JetStream: true, StoreDir: dir, Users: []*server.User{user}}
}

func TestNATSSinkWritesOnceBothSizeLimitsAreRaised(t *testing.T) {
	body := []string{strings.Repeat("x", 3000)}
	writeWithLimits := func(maxPayload, maxMessage int32) error {
		options := natsOptions(t.TempDir(), nil)
		options.MaxPayload = maxPayload
		_, address, js := embedNATS(t, options)
		_, err := js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: "S", MaxMsgSize: maxMessage})
		must(t, err)
		return write(t.Context(), natsio.Sink(natsio.SinkOptions[string]{Server: address, Subject: func(string) string { return "S" }, Codec: message.Text()}), body)
	}
	wantRemedy(t, writeWithLimits(2000, 2000), "raise max_payload")
	wantRemedy(t, writeWithLimits(4000, 2000), "raise max_msg_size")
	must(t, writeWithLimits(4000, 4000))
}

func TestNATSSinkRejectsASubjectOverTheControlLine(t *testing.T) {
	thorough.SkipUnlessFull(t, "waits for the timeouts of two commits")
	long := strings.Repeat("x", 5000)
	start := func(maxControlLine int32) (sink.Sink[string], jetstream.Stream) {
		options := natsOptions(t.TempDir(), nil)
		options.MaxControlLine = maxControlLine
		_, address, js := embedNATS(t, options)
		stream, err := js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}})
		must(t, err)
		return natsio.Sink(natsio.SinkOptions[string]{Server: address, Subject: func(v string) string { return "s." + v }, Codec: message.Text()}), stream
	}
	strict, stream := start(4096)
	wantRemedy(t, writeWithoutCommit(t, strict, long), "raise max_control_line")

	// The raised limit admits the subject to a checkpoint.
	lenient, _ := start(8192)
	w, err := lenient.Open(t.Context(), sink.Shard{})
	must(t, err)
	for _, v := range []string{"a", long, "c"} {
		must(t, w.Write(t.Context(), &v, new(model.Meta)))
	}
	data, err := w.Prepare(t.Context())
	must(t, err)
	prepared := []sink.Committable{{Data: data}}
	must(t, lenient.Commit(t.Context(), prepared))

	store := new(rowstore.Store)
	wantRemedy(t, strict.Commit(store.Context(t, rejection.NoRows), prepared), "-quarantine-after 1")
	must(t, strict.Commit(store.Context(t, rejection.InvalidRows), prepared))
	store.Want(t, (`"` + long)[:500])
	info, err := stream.Info(t.Context())
	must(t, err)
	if info.State.Msgs != 2 {
		t.Errorf("the stream has %d messages, want 2", info.State.Msgs)
	}
}

func TestNATSReadsOnceItMayPullMessages(t *testing.T) {
	thorough.SkipUnlessFull(t, "waits for a minute")
	dir := t.TempDir()
	deny := &server.Permissions{Publish: &server.SubjectPermission{Deny: []string{"$JS.API.CONSUMER.MSG.NEXT.>"}}}
	s, address, js := embedNATS(t, natsOptions(dir, deny))
	_, err := js.Publish(t.Context(), "S", []byte("e1"))
	must(t, err)
	src := natsio.Source(natsio.Options{Server: address, Stream: "S"})
	at := firstSplit(t, src)
	_, _, err = readBacklog(t, src, at, 1)
	wantRemedy(t, err, "no message after sequence number 0")
	wantRemedy(t, err, "the permission to use CONSUMER.MSG.NEXT")

	s.Shutdown()
	s.WaitForShutdown()
	_, address, _ = embedNATS(t, natsOptions(dir, nil))
	got, _, err := readBacklog(t, natsio.Source(natsio.Options{Server: address, Stream: "S"}), at, 1)
	must(t, err)
	sameElements(t, got, []string{"e1"})
}

func TestMQTTReadsOnceTheBrokerAllowsQoS1(t *testing.T) {
	t.Run("limited", func(t *testing.T) {
		startMosquitto(t, "allow_anonymous true\nmax_qos 0")
		wantRemedy(t, failure(t, mqttSource()), "maximum QoS")
	})
	t.Run("raised", func(t *testing.T) {
		startMosquitto(t, "allow_anonymous true\nmax_qos 1")
		dir := t.TempDir()
		defer startCopying(t, mqttSource(), dir)()
		awaitMQTTMessage(t, "s/a", dir)
	})
}

func TestMQTTJobsWithTheirOwnClientIDsGetEveryMessage(t *testing.T) {
	startMosquitto(t, "allow_anonymous true")
	dirs := []string{t.TempDir(), t.TempDir()}
	for i, dir := range dirs {
		defer startCopying(t, mqttio.Source(mqttio.Options{Broker: mqttBroker, ClientID: fmt.Sprint("job", i), Topics: []string{"s/#"}}), dir)()
		awaitMQTTMessage(t, "s/a", dir)
	}
	must(t, write(t.Context(), mqttSink("s/a", false), events(0, 10)))
	for _, dir := range dirs {
		eventually(t, "the last message", func() bool { return slices.Contains(committed(t, dir), "e9") })
		sameElements(t, slices.DeleteFunc(committed(t, dir), func(s string) bool { return s == "probe" }), events(0, 10))
	}
}

func TestMQTTSinkWritesOnceBothSizeLimitsAreRaised(t *testing.T) {
	body := []string{strings.Repeat("x", 3000)}
	writeWithLimit := func(limit int) error {
		options := mqttio.SinkOptions[string]{Broker: mqttBroker, Topic: func(string) string { return "s/a" }, Codec: message.Text(), MaxPacketBytes: limit}
		return write(t.Context(), mqttio.Sink(options), body)
	}
	startMosquitto(t, "allow_anonymous true\nmax_packet_size 4000")
	wantRemedy(t, writeWithLimit(2000), "raise that option and the broker's limit")
	must(t, writeWithLimit(4000))
}

func TestMQTTSinkQuarantinesAStoredMessageOnceItsLimitIsSet(t *testing.T) {
	startMosquitto(t, "allow_anonymous true\nmax_packet_size 2000")
	var hasLast atomic.Bool
	reader := subscribe(t, "reader", "s/a", func(_ mqtt.Client, m mqtt.Message) {
		if string(m.Payload()) == "last" {
			hasLast.Store(true)
		}
	})
	defer reader.Disconnect(0)

	opts := jobOptions(t.TempDir())
	opts.Restart = restart.None{}
	run := func(limit int) error {
		var p model.Pipeline
		options := mqttio.SinkOptions[string]{Broker: mqttBroker, Topic: func(string) string { return "s/a" }, Codec: message.Text(), MaxPacketBytes: limit}
		transforms.Write(transforms.Create(&p, "first", strings.Repeat("x", 3000), "last"), mqttio.Sink(options))
		_, err := millrace.Run(t.Context(), &p, opts)
		return err
	}
	wantRemedy(t, run(0), "set MaxPacketBytes to it and restart with -quarantine-after 1")
	wantRemedy(t, run(2000), "-quarantine-after")

	opts.QuarantineAfter = 1
	must(t, run(2000))
	eventually(t, "the last message", hasLast.Load)
}
