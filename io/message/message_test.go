package message_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/sourcetest"
	"github.com/millrace/millrace/transforms"
)

// A topic is a bounded source of payloads. Its position contains one byte per message read.
type topic []string

func (topic) Bounded() bool { return true }

func (topic) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "0"}}, nil
}

func (t topic) Open(_ context.Context, s source.Split) (source.Reader[message.Message], error) {
	return &topicReader{t, len(s.Position)}, nil
}

type topicReader struct {
	topic
	next int
}

func (r *topicReader) Read(_ context.Context, limit int, emit func(*message.Message, model.Timestamp)) (source.Status, error) {
	for ; limit > 0 && r.next < len(r.topic); limit-- {
		r.next++
		emit(&message.Message{ID: fmt.Sprint(r.next), Topic: "orders", Data: []byte(r.topic[r.next-1])}, model.Timestamp(r.next))
	}
	return source.Status{Done: r.next == len(r.topic)}, nil
}

func (r *topicReader) Position() source.Split {
	return source.Split{ID: "0", Position: make([]byte, r.next)}
}
func (*topicReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (*topicReader) Progress() source.Progress  { return source.Progress{} }
func (*topicReader) Close() error               { return nil }

type order struct {
	At    int64
	Note  string `json:",omitempty"`
	Topic string `json:"-"`
}

// A countingCodec counts its calls, and fails with err if that is set.
type countingCodec struct {
	message.Codec[order]
	calls atomic.Int64
	err   error
}

func (c *countingCodec) Unmarshal(ctx context.Context, data []byte, v *order) error {
	c.calls.Add(1)
	return errors.Join(c.err, c.Codec.Unmarshal(ctx, data, v))
}

func options(c message.Codec[order]) message.Options[order] {
	return message.Options[order]{
		Codec: c, EventTime: func(o order) model.Timestamp { return model.Timestamp(o.At) },
		Annotate: func(o *order, m message.Message) { o.Topic = m.Topic },
	}
}

// run returns the orders and dead letters of t, as text.
func run(t topic, c message.Codec[order], deadLetters bool) (got []string, err error) {
	var p model.Pipeline
	var mu sync.Mutex
	record := func(s string) {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, s)
	}
	var bad transforms.DeadLetters[message.Message]
	var more []model.Option
	if deadLetters {
		more = append(more, bad.To())
	}
	transforms.ForEach(transforms.MapElement(message.Read(&p, t, options(c), more...), func(e model.Element[order]) string {
		return fmt.Sprintf("%d %q %s", int64(e.Timestamp), e.Value.Note, e.Value.Topic)
	}), record)
	if deadLetters {
		transforms.ForEach(bad.Collection(), func(l transforms.DeadLetter[message.Message]) { record("dead " + string(l.Element.Data)) })
	}
	_, err = direct.Runner{Logger: slog.New(slog.DiscardHandler)}.Run(context.Background(), &p)
	slices.Sort(got)
	return got, err
}

func TestEachMessageIsDecodedOnceIntoAZeroValue(t *testing.T) {
	for _, deadLetters := range []bool{false, true} {
		codec := &countingCodec{Codec: message.JSON[order]()}
		got, err := run(topic{`{"At":5,"Note":"x"}`, `{"At":7}`}, codec, deadLetters)
		if want := []string{`5 "x" orders`, `7 "" orders`}; err != nil || !slices.Equal(got, want) || codec.calls.Load() != 2 {
			t.Errorf("got %q, %v, after %d calls; want %q after 2", got, err, codec.calls.Load(), want)
		}
	}
}

func TestAnInvalidMessageIsADeadLetterOrAnError(t *testing.T) {
	input := topic{`{"At":5}`, `{"At":`, `null`, `{"At":7}`}
	got, err := run(input, nil, true)
	if want := []string{`5 "" orders`, `7 "" orders`, `dead null`, `dead {"At":`}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := run(input, nil, false); err == nil || !strings.Contains(err.Error(), `decoding message "2" of "orders"`) || !strings.Contains(err.Error(), "DeadLetters") {
		t.Errorf("got %v", err)
	}
}

func TestADeadLetterDoesNotAdvanceTheWatermarkWithoutEventTime(t *testing.T) {
	var p model.Pipeline
	var bad transforms.DeadLetters[message.Message]
	message.Read(&p, topic{`{}`, `{`}, message.Options[order]{}, bad.To())
	var got []model.Timestamp
	transforms.ForEach(transforms.MapElement(bad.Collection(), func(e model.Element[transforms.DeadLetter[message.Message]]) int64 {
		return int64(e.Timestamp)
	}), func(at int64) { got = append(got, model.Timestamp(at)) })
	// The dead letter is stamped with the watermark, which is the time of the first message.
	if _, err := (direct.Runner{Logger: slog.New(slog.DiscardHandler)}).Run(t.Context(), &p); err != nil || !slices.Equal(got, []model.Timestamp{1}) {
		t.Errorf("got %d, %v", got, err)
	}
}

func TestAnOutageProducesNoDeadLetters(t *testing.T) {
	outage := errors.New("the registry is down")
	got, err := run(topic{`{"At":5}`}, &countingCodec{Codec: message.JSON[order](), err: transforms.NoDeadLetter(outage)}, true)
	if !errors.Is(err, outage) || len(got) > 0 {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestSourceContract(t *testing.T) {
	sourcetest.Check(t, message.Source(topic{`{"At":5}`, `{"At":7}`}, options(nil)), []order{{At: 5, Topic: "orders"}, {At: 7, Topic: "orders"}})
}
