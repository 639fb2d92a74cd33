package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/internal/commitbuffer"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A record is the stored form of an unpublished message.
type record struct {
	Route string
	Data  []byte
}

// An OutgoingMessage is a message to publish.
type OutgoingMessage struct {
	// ID is globally unique, and the same each time the message is published.
	ID string
	// Route is the subject, topic or key.
	Route string
	Data  []byte
}

// A Publisher is a connection to a broker.
type Publisher interface {
	// Publish returns once the broker has acknowledged all messages.
	Publish(ctx context.Context, messages []OutgoingMessage) error
	Close()
}

// A RejectedError is the error of Publish for a message that the broker will never accept. The sink may publish the other
// messages again, without that one.
type RejectedError struct {
	Index int
	Err   error
}

func (e RejectedError) Error() string { return e.Err.Error() }
func (e RejectedError) Unwrap() error { return e.Err }

// A Sink stores messages in the checkpoint and publishes them once the checkpoint is durable, like package outbox. Unlike an
// outbox, it encodes on write, so that an invalid element never enters a checkpoint, and it publishes many messages
// per round trip. It connects for each commit, because a sink has no Close.
type Sink[T any] struct {
	Target
	Route   func(T) (string, error)
	Marshal func(T) ([]byte, error)
}

// A Target is the part of a [Sink] that does not depend on the element type.
type Target struct {
	Name        string // name of the connector's package
	Destination string
	Address     string                                  // see [outage.Endpoint]
	Duplicates  string                                  // see [sink.Repeating]
	Err         error                                   // an error in the configuration
	CheckSize   func(route string, bodyBytes int) error // may be nil
	Connect     func(context.Context) (Publisher, error)
	// AsksForLimits is set if CheckSize may contact the broker. Route and Marshal must not.
	AsksForLimits bool

	// published maps the token of each batch in a failed commit to the number of its messages that the broker
	// acknowledged. A retry skips those messages; otherwise a large commit might never succeed.
	published sync.Map
}

const (
	maxUnacknowledged  = 256 // messages awaiting acknowledgement
	acknowledgeTimeout = time.Minute
)

var recordCodec = sync.OnceValues(commitbuffer.NewCodec[record])

// Validate implements [sink.Validator].
func (s *Target) Validate() error { return s.wrapError(s.Err) }

// Repeats implements [sink.Repeating]. It returns the reason why messages may be duplicated, or "".
func (s *Target) Repeats() string { return s.Duplicates }

// Describe implements [sink.Described].
func (s *Target) Describe() string { return s.Destination }

// Endpoint implements [outage.Client].
func (s *Target) Endpoint() outage.Endpoint { return outage.Endpoint{Address: s.Address} }

func (s *Target) String() string { return s.Destination }

func (s *Target) wrapError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", s.Name, Redact(err))
}

// Open implements [sink.Sink].
func (s *Sink[T]) Open(context.Context, sink.Shard) (sink.Writer[T], error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	codec, err := recordCodec()
	if err != nil {
		return nil, err
	}
	encode := func(v any) (record, error) { return s.encode(*v.(*T), false) }
	return commitbuffer.Typed[T](&writer{Writer: codec.Writer(), encode: encode}), nil
}

type writer struct {
	*commitbuffer.Writer
	encode func(v any) (record, error)
	record record
}

func (w *writer) Write(ctx context.Context, v any, m *model.Meta) (err error) {
	if w.record, err = w.encode(v); err != nil {
		return rejects.WithRemedy(err)
	}
	return w.Writer.Write(ctx, &w.record, m)
}

// CheckElement implements [rejects.Checker].
func (s *Sink[T]) CheckElement(ctx context.Context, v T) error {
	_, err := s.encode(v, scripted.IsOffline(ctx))
	return err
}

func (s *Sink[T]) encode(v T, isOffline bool) (r record, err error) {
	if r.Route, err = s.Route(v); err != nil {
		return r, s.wrapError(err)
	}
	if r.Data, err = s.Marshal(v); err != nil {
		return r, fmt.Errorf("%s: encoding a message: %w", s.Name, err)
	}
	if s.CheckSize != nil && !(isOffline && s.AsksForLimits) {
		err = s.CheckSize(r.Route, len(r.Data))
	}
	return r, s.wrapError(err)
}

// Abort implements [sink.Sink]. It does nothing, because the messages exist only in the committables.
func (*Target) Abort(context.Context, []sink.Committable) error { return nil }

// Commit implements [sink.Sink].
func (s *Target) Commit(ctx context.Context, prepared []sink.Committable) error {
	if len(prepared) == 0 {
		return nil
	}
	return s.wrapError(commitbuffer.CallWithRecover("publishing", func() error { return s.commit(ctx, prepared) }))
}

func (s *Target) commit(ctx context.Context, prepared []sink.Committable) error {
	codec, err := recordCodec()
	if err != nil {
		return err
	}
	p, err := s.Connect(ctx)
	if err != nil {
		return fmt.Errorf("connecting: %w", err)
	}
	defer p.Close()
	var tokens []string
	for _, c := range prepared {
		batch, err := codec.Open(c.Data)
		if err == nil {
			err = s.publish(ctx, p, codec, batch)
		}
		if err != nil {
			return err
		}
		tokens = append(tokens, batch.Token)
	}
	for _, token := range tokens {
		s.published.Delete(token)
	}
	return nil
}

func (s *Target) publish(ctx context.Context, p Publisher, codec commitbuffer.Codec, b commitbuffer.Batch) error {
	stored, _ := s.published.LoadOrStore(b.Token, 0)
	for done := stored.(int); done < len(b.Elements); {
		messages := make([]OutgoingMessage, min(maxUnacknowledged, len(b.Elements)-done))
		for i := range messages {
			var r record
			if err := codec.Decode(b.Elements[done+i], &r); err != nil {
				return err
			}
			messages[i] = OutgoingMessage{b.Token + "-" + strconv.Itoa(done+i), r.Route, r.Data}
		}
		if err := publishAccepted(ctx, p, messages); err != nil {
			return fmt.Errorf("publishing failed after %d of %d messages: %w", done, len(b.Elements), err)
		}
		done += len(messages)
		s.published.Store(b.Token, done)
	}
	return nil
}

// publishAccepted publishes messages, and quarantines those that the broker rejects; see package rejection.
func publishAccepted(ctx context.Context, p Publisher, messages []OutgoingMessage) error {
	q := rejection.QuarantineOf(ctx)
	messages = slices.DeleteFunc(slices.Clone(messages), func(m OutgoingMessage) bool { return q.Holds(m.ID) })
	for len(messages) > 0 {
		limited, cancel := context.WithTimeout(ctx, acknowledgeTimeout)
		err := p.Publish(limited, messages)
		cancel()
		rejected, ok := errors.AsType[RejectedError](err)
		if !ok {
			return err
		}

		m := messages[rejected.Index]
		row := rejection.Row{ID: m.ID, Reason: Redact(rejected.Err), Effect: rejection.Missing}
		row.Key, _ = json.Marshal(m.Route) // cannot fail for a string
		if json.Valid(m.Data) {
			row.Element = m.Data
		} else {
			row.Text = fmt.Sprintf("%q", m.Data)
		}
		if err := q.Add(row); err != nil {
			return err
		}
		messages = slices.Delete(messages, rejected.Index, rejected.Index+1)
	}
	return nil
}
