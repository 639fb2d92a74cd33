package queues

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

func TestNATSReadsMessagesThatResembleStatusReports(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	want := []string{"shipped", "100", "404", "409", "503", "408"}
	for _, status := range want {
		_, err := s.js.PublishMsg(t.Context(), &nats.Msg{Subject: "s.a", Header: nats.Header{"Status": {status}}})
		must(t, err)
	}
	r, err := natsSource().Open(t.Context(), firstSplit(t, natsSource()))
	must(t, err)
	defer r.Close()
	var got []string
	eventually(t, "the messages", func() bool {
		_, err := r.Read(t.Context(), 10, func(m *message.Message, _ model.Timestamp) { got = append(got, m.Attributes["Status"]) })
		must(t, err)
		return len(got) >= len(want)
	})
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestNATSReadsManyPullRequestsWithoutStalling(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	for i := range 60 {
		s.publish("s.a", strings.Repeat("x", 1_000_000>>(i%5)))
	}
	// The source recovers from a stall by creating another consumer.
	creations, err := s.js.Conn().SubscribeSync("$JS.API.CONSUMER.CREATE.S.>")
	must(t, err)
	must(t, s.js.Conn().Flush())

	got, _, err := readBacklog(t, natsSource(), firstSplit(t, natsSource()), 100)
	must(t, err)
	must(t, s.js.Conn().Flush())
	if consumers, _, _ := creations.Pending(); len(got) != 60 || consumers != 1 {
		t.Errorf("got %d messages through %d consumers, want 60 through one", len(got), consumers)
	}
}

func TestNATSFilteredMirror(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	mirror, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S", FilterSubject: "s.a"}})
	must(t, err)
	publish := func(bodies ...string) {
		for _, body := range bodies {
			s.publish("s.b", "other")
			s.publish("s.a", body)
		}
		eventually(t, "the mirror", func() bool {
			m, err := mirror.GetLastMsgForSubject(t.Context(), "s.a")
			return err == nil && string(m.Data) == bodies[len(bodies)-1]
		})
	}
	src := natsio.Source(natsio.Options{Server: natsServer, Stream: "M"})
	at := firstSplit(t, src)
	for round := range 2 {
		publish(events(3*round, 3)...)
		var got []string
		got, at, err = readBacklog(t, src, at, 100)
		must(t, err)
		sameElements(t, got, events(3*round, 3))
	}
	publish("lost")
	must(t, mirror.Purge(t.Context()))
	if _, _, err := readBacklog(t, src, at, 100); !errors.Is(err, source.ErrChanged) {
		t.Errorf("after a purge: got %v", err)
	}
}

func TestNATSSinkRejectsOversizedMessagesBeforeTheCheckpoint(t *testing.T) {
	must(t, writeWithoutCommit(t, natsSink("s.a"), strings.Repeat("x", 2000))) // the server is down
	startNATS(t, jetstream.StreamConfig{})
	const largest = 1<<20 - 55
	must(t, write(t.Context(), natsSink("s.a"), []string{strings.Repeat("x", largest)}))
	if err := writeWithoutCommit(t, natsSink("s.a"), strings.Repeat("x", largest+1)); !strings.Contains(fmt.Sprint(err), "max_payload") {
		t.Errorf("got %v", err)
	}
}

func TestNATSTrimmedFilteredMirror(t *testing.T) {
	for _, c := range []struct {
		name   string
		unread []string
		change func(*natsStream)
		fails  bool
	}{
		{"only read messages are trimmed", []string{"e1"}, func(*natsStream) {}, false},
		{"an unread message is trimmed", []string{"lost", "e1"}, func(*natsStream) {}, true},
		{"the origin has deleted it too", []string{"lost", "e1"}, func(s *natsStream) { s.delete(4) }, true},
		{"the origin is purged too", []string{"lost", "e1"}, func(s *natsStream) { must(s.t, s.Purge(s.t.Context())) }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := startNATS(t, jetstream.StreamConfig{})
			mirror, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", MaxMsgs: 1, Mirror: &jetstream.StreamSource{Name: "S", FilterSubject: "s.a"}})
			must(t, err)
			publish := func(bodies ...string) {
				for _, body := range bodies {
					s.publish("s.b", "other")
					s.publish("s.a", body)
				}
				eventually(t, "the mirror", func() bool {
					m, err := mirror.GetLastMsgForSubject(t.Context(), "s.a")
					return err == nil && string(m.Data) == bodies[len(bodies)-1]
				})
			}
			src := natsio.Source(natsio.Options{Server: natsServer, Stream: "M"})
			publish("e0")
			_, at, err := readBacklog(t, src, firstSplit(t, src), 100)
			must(t, err)
			publish(c.unread...)
			c.change(s)
			got, _, err := readBacklog(t, src, at, 100)
			if errors.Is(err, source.ErrChanged) != c.fails || !c.fails && !slices.Equal(got, c.unread) {
				t.Errorf("got %v, %v", got, err)
			}
		})
	}
}

func TestNATSNewMirrorOfATrimmedStream(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{MaxMsgs: 2})
	s.publish("s.a", events(0, 5)...)
	mirror, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "M", Mirror: &jetstream.StreamSource{Name: "S"}})
	must(t, err)
	// This is the first position of a job that starts before the mirror has copied anything.
	at := source.Split{ID: "stream", Position: fmt.Appendf(nil, "nats 1 %d 0 0 0 0", mirror.CachedInfo().Created.UnixNano())}
	eventually(t, "the mirror", func() bool { info, err := mirror.Info(t.Context()); return err == nil && info.State.Msgs == 2 })
	got, _, err := readBacklog(t, natsio.Source(natsio.Options{Server: natsServer, Stream: "M"}), at, 100)
	must(t, err)
	sameElements(t, got, events(3, 2))
}

func TestNATSSourceDoesNotReplyToPublishers(t *testing.T) {
	s := startNATS(t, jetstream.StreamConfig{})
	requests, err := s.js.Conn().SubscribeSync("replies")
	must(t, err)
	must(t, s.js.Conn().PublishRequest("s.a", "replies", []byte("e0")))
	_, err = requests.NextMsg(10 * time.Second) // the stream's acknowledgement
	must(t, err)
	got, _, err := readBacklog(t, natsSource(), firstSplit(t, natsSource()), 100)
	must(t, err)
	sameElements(t, got, events(0, 1))
	if m, err := requests.NextMsg(200 * time.Millisecond); err == nil {
		t.Errorf("the publisher received %q", m.Data)
	}
}
