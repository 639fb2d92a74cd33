package kafkaio

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
)

// HasPartitions implements [scripted.MessageSource].
func (*topicSource) HasPartitions() bool { return true }

// ReadsTopic implements [scripted.TopicSource].
func (s *topicSource) ReadsTopic(name string) bool {
	pattern, _ := s.topicPattern() // construction has validated it
	_, hasPartitions := s.Partitions[name]
	return hasPartitions || slices.Contains(s.Topics, name) || pattern.MatchString(name)
}

// emitScripted is the [scripted.Decoder] of a test's records.
func (s *topicSource) emitScripted(_ context.Context, p *scripted.Partition, offset int, emit func(*Record, model.Timestamp)) error {
	from := p.Records[offset]
	topics := slices.Concat([]string{from.Topic}, s.Topics, slices.Sorted(maps.Keys(s.Partitions)))
	r := Record{Topic: cmp.Or(topics...), Partition: int32(p.Index), Offset: int64(offset), Key: from.Key, Value: from.Value, Headers: headersOf(from)}
	if from.Topic != "" && !s.ReadsTopic(from.Topic) {
		return fmt.Errorf("the source does not read the topic %q of this record, but %s; correct either of them", from.Topic, s.describeInput())
	}
	emit(&r, from.Time-from.Time%1000) // Kafka keeps milliseconds
	return nil
}

// ScriptedOutput implements [scripted.OutputSink]. With Upserts, the rows are those of a compacted topic.
func (s *topicSink) ScriptedOutput() (scripted.Output, error) {
	out := scripted.Output{SkipsCommits: s.AtLeastOnce, Encode: s.encodeScripted}
	out.Log = &scripted.Log{Partition: s.partitionScripted, HasSeveralTopics: s.Topic == ""}
	if !s.Upserts {
		return out, nil
	}
	out.Rows = func(element any) (removed, added any) {
		if element.(*Record).Value == nil {
			return element, nil
		}
		return nil, element
	}
	return out, nil
}

// encodeScripted is the [scripted.Encoder]. It omits the size limit and the retention of the topic.
func (s *topicSink) encodeScripted(m *model.Meta, element any) (*scripted.Record, error) {
	r := element.(*Record)
	out, err := s.toClientRecord(r, m)
	if err == nil {
		err = cmp.Or(checkTopicName(out.Topic), checkBufferable(out))
	}
	if err != nil {
		return nil, rejects.WithRemedy(err)
	}

	if chosen := s.chosenTimestamp(r, m); !chosen.IsZero() {
		out.Timestamp = chosen
	}
	message := &scripted.Record{Time: model.TimestampOf(out.Timestamp), Topic: out.Topic, Key: out.Key, Value: out.Value, Headers: map[string]string{}}
	for _, h := range out.Headers {
		message.Headers[h.Key] = string(h.Value)
	}
	return message, nil
}

// partitionScripted implements [scripted.Log.Partition].
func (s *topicSink) partitionScripted(r *scripted.Record, n int) (int, bool) {
	switch {
	case s.Partition != nil:
		return s.Partition(&Record{Topic: r.Topic, Key: r.Key, Value: r.Value, Headers: headersOf(r)}, n), true
	case r.Key == nil:
		return 0, false
	}
	return kgo.StickyKeyPartitioner(s.Partitioner.hashFunc()).ForTopic(r.Topic).Partition(&kgo.Record{Key: r.Key}, n), true
}

func headersOf(r *scripted.Record) (headers []Header) {
	for _, name := range slices.Sorted(maps.Keys(r.Headers)) {
		headers = append(headers, Header{Key: name, Value: []byte(r.Headers[name])})
	}
	return headers
}
