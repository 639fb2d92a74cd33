package scripted

import (
	"context"
	"errors"

	"github.com/millrace/millrace/model"
)

// An Encoder converts a pointer to an element as the sink's writer does, and makes those of its checks that need no server. The
// result is the message that the sink would send, or nil if the sink does not send messages.
type Encoder func(m *model.Meta, element any) (*Record, error)

// A Log describes how the messages of a sink reach a source.
type Log struct {
	// Partition returns one of n partitions, or false if any will do. It may be nil.
	Partition func(r *Record, n int) (int, bool)
	// HasSeveralTopics is set if each message has its own topic, so that a source may read only some of them.
	HasSeveralTopics bool
	// StampsAtCommit is set if the receiver assigns the time of a message.
	StampsAtCommit bool
}

// A TopicSource is a [MessageSource] that reads only some topics.
type TopicSource interface{ ReadsTopic(name string) bool }

// ErrOmitted is the error of an [Encoder] for an element that the sink skips.
var ErrOmitted = errors.New("the sink skips the element")

type offlineKey struct{}

// WithOffline returns the context of a job whose sinks are replaced.
func WithOffline(ctx context.Context) context.Context {
	return context.WithValue(ctx, offlineKey{}, true)
}

// IsOffline reports whether the sinks are replaced. The check for a sink's dead letters, which stays in the pipeline, must then
// omit what needs a server.
func IsOffline(ctx context.Context) bool { return ctx.Value(offlineKey{}) != nil }
