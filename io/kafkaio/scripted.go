package kafkaio

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
)

// HasPartitions implements [scripted.MessageSource].
func (*topicSource) HasPartitions() bool { return true }

// emitScripted is the [scripted.Decoder] of a test's records.
func (s *topicSource) emitScripted(_ context.Context, p *scripted.Partition, offset int, emit func(*Record, model.Timestamp)) error {
	from := p.Records[offset]
	topics := slices.Concat([]string{from.Topic}, s.Topics, slices.Sorted(maps.Keys(s.Partitions)))
	r := Record{Topic: cmp.Or(topics...), Partition: int32(p.Index), Offset: int64(offset), Key: from.Key, Value: from.Value}
	for _, name := range slices.Sorted(maps.Keys(from.Headers)) {
		r.Headers = append(r.Headers, Header{Key: name, Value: []byte(from.Headers[name])})
	}
	emit(&r, from.Time-from.Time%1000) // Kafka keeps milliseconds
	return nil
}
