package kafkaio

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/internal/rejects"
	"github.com/millrace/millrace/model"
)

// HasPartitions implements [scripted.MessageSource].
func (*topicSource) HasPartitions() bool { return true }

// emitScripted is the [scripted.Decoder] of a test's records.
func (s *topicSource) emitScripted(_ context.Context, p *scripted.Partition, offset int, emit func(*Record, model.Timestamp)) error {
	from := p.Records[offset]
	topics := slices.Concat([]string{from.Topic}, s.Topics, slices.Sorted(maps.Keys(s.Partitions)))
	r := Record{Topic: cmp.Or(topics...), Partition: int32(p.Index), Offset: int64(offset), Key: from.Key, Value: from.Value}
	pattern, _ := s.topicPattern() // construction has validated it
	if from.Topic != "" && !slices.Contains(topics[1:], from.Topic) && !pattern.MatchString(from.Topic) {
		return fmt.Errorf("the source does not read the topic %q of this record, but %s; correct either of them", from.Topic, s.describeInput())
	}
	for _, name := range slices.Sorted(maps.Keys(from.Headers)) {
		r.Headers = append(r.Headers, Header{Key: name, Value: []byte(from.Headers[name])})
	}
	emit(&r, from.Time-from.Time%1000) // Kafka keeps milliseconds
	return nil
}

// ScriptedOutput implements [scripted.OutputSink]. With Upserts, the rows are those of a compacted topic.
func (s *topicSink) ScriptedOutput() (scripted.Output, error) {
	out := scripted.Output{SkipsCommits: s.AtLeastOnce, Encode: s.encodeScripted}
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
