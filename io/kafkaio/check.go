package kafkaio

import (
	"context"
	"fmt"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

const (
	maxBufferedBytes = 64 << 20 // per writer, and therefore also per record
	// Upper bounds of the encoding's overhead, for a batch of one record and for each header.
	recordOverheadBytes, headerOverheadBytes = 88, 10
)

var validTopicName = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

func checkTopicName(topic string) error {
	if !validTopicName.MatchString(topic) {
		return fmt.Errorf("kafkaio: invalid topic name %q; use only ASCII letters, digits, '.', '_' and '-'", topic)
	}
	return nil
}

// CheckElement returns the reason why r cannot be written, or nil. It implements rejects.Checker.
func (s *topicSink) CheckElement(ctx context.Context, r Record) error {
	out, err := s.toClientRecord(&r, new(model.Meta))
	if err != nil {
		return err
	}
	if s.Topic == "" {
		if err := checkTopicName(out.Topic); err != nil {
			return err
		}
	}
	// The event time is unknown here, so any record may need the header.
	size := recordOverheadBytes + maxEventTimeHeaderBytes + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += headerOverheadBytes + len(h.Key) + len(h.Value)
	}
	if scripted.IsOffline(ctx) {
		return checkBufferable(out)
	}
	if size <= 512 || s.checkedLimits.IsCached(out.Topic) && size <= min(int(s.checkedLimits.Limit(out.Topic)), maxBufferedBytes) { // the client never applies a limit below 512
		return nil
	}
	// Look the limit up again before a rejection, because an operator may have raised it.
	cl, err := s.newCheckedClient(ctx)
	if err != nil {
		return transforms.NoDeadLetter(err)
	}
	defer cl.Close()
	fetched, err := s.checkedLimits.Fetch(ctx, cl, out.Topic)
	limit := min(int(fetched), maxBufferedBytes)
	switch {
	case size <= limit:
		return nil
	case err != nil: // the topic may accept the record
		return transforms.NoDeadLetter(fmt.Errorf("kafkaio: looking up the max.message.bytes of topic %s for a record of up to %d bytes: %w", out.Topic, size, err))
	}
	return fmt.Errorf("kafkaio: the record has up to %d bytes with its framing, but the limit for topic %s is %d; "+
		"shrink the record, or raise the topic's max.message.bytes and grant DESCRIBE_CONFIGS on the topic", size, out.Topic, limit)
}

// checkBufferable returns an error for a record that exceeds the limit of every topic.
func checkBufferable(r *kgo.Record) error {
	if size := kafkautil.BatchBytes(r); size > maxBufferedBytes {
		return fmt.Errorf("kafkaio: the record with the key %.40q has %d bytes with its framing, but the sink allows %d; shrink the record", r.Key, size, maxBufferedBytes)
	}
	return nil
}

// CanDelete reports whether the sink can write a tombstone for r. An error is a fault that r did not cause.
func (s *topicSink) CanDelete(ctx context.Context, r Record) (bool, error) {
	r.Value = nil
	if err := s.CheckElement(ctx, r); !rejects.CausedByElement(err) {
		return s.Upserts && err == nil, err
	}
	return false, nil
}
