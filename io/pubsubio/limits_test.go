package pubsubio_test

import (
	"errors"
	"strings"
	"testing"

	"gocloud.dev/pubsub"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/testutil/rowstore"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/pubsubio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

func keepMessage(*pubsub.Message) {}

func shortenKey(m *pubsub.Message) { m.Metadata[pubsubio.KeyAttribute] = "short" }

// keyedSink returns a sink whose elements are their own keys.
func keyedSink(url string, customize func(*pubsub.Message)) sink.Sink[string] {
	return pubsubio.Sink(pubsubio.SinkOptions[string]{URL: url, Key: func(v string) string { return v }, Codec: message.Text(), Customize: customize})
}

func prepareElements(t *testing.T, s sink.Sink[string], elements ...string) ([]sink.Committable, error) {
	t.Helper()
	w, err := s.Open(t.Context(), sink.Shard{Of: 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range elements {
		if err := w.Write(t.Context(), &v, new(model.Meta)); err != nil {
			return nil, err
		}
	}
	data, err := w.Prepare(t.Context())
	return []sink.Committable{{Data: data}}, err
}

func TestAMessageOverALimitIsRejectedBeforeTheCheckpoint(t *testing.T) {
	for name, c := range map[string]struct {
		sink       sink.Sink[string]
		limitBytes int
	}{
		"a routing key":   {keyedSink("rabbit://exchange", keepMessage), 255},
		"a message group": {keyedSink("awssns:///topic.fifo", nil), 128},
		"an attribute":    {keyedSink("gcppubsub://p/topic", nil), 1024},
		"a body":          {pubsubio.Sink(pubsubio.SinkOptions[string]{URL: "gcppubsub://p/topic", Codec: message.Text()}), 8 << 20},
	} {
		if _, err := prepareElements(t, c.sink, strings.Repeat("x", c.limitBytes)); err != nil {
			t.Errorf("%s at the limit: %v", name, err)
		}
		if _, err := prepareElements(t, c.sink, strings.Repeat("x", c.limitBytes+1)); err == nil || !strings.Contains(err.Error(), "accepts at most") {
			t.Errorf("%s over the limit: got the error %v", name, err)
		}
	}
}

func TestAStoredMessageThatCannotBeSentIsQuarantinedOnRequest(t *testing.T) {
	bad := strings.Repeat("x", 256)
	for cause, customize := range map[string]func(*pubsub.Message){
		"accepts at most 255": keepMessage,
		"Customize: panic": func(m *pubsub.Message) {
			if string(m.Body) == bad {
				panic("bug")
			}
		},
	} {
		prepared, err := prepareElements(t, keyedSink("rabbit://exchange", shortenKey), "a", bad, "c")
		if err != nil {
			t.Fatal(err)
		}
		store := new(rowstore.Store)
		commit := func(scope rejection.Scope) error {
			return keyedSink("rabbit://exchange", customize).Commit(store.Context(t, scope), prepared)
		}

		err = commit(rejection.NoRows)
		for _, want := range []string{cause, "rejects the row with the key", "-quarantine-after 1"} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("got the error %v, want %q", err, want)
			}
		}
		if err := errors.Join(commit(rejection.InvalidRows), commit(rejection.NoRows)); err != nil {
			t.Fatal(err)
		}
		store.Want(t, `"`+bad+`"`)

		published := map[string]bool{}
		for len(fakeRabbit.published) > 0 {
			published[<-fakeRabbit.published] = true
		}
		if len(published) != 2 || !published["a"] || !published["c"] {
			t.Errorf("%s: the service has received %v, want a and c", cause, published)
		}
	}
}
