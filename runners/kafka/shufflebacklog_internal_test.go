package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestQueueCountsElements(t *testing.T) {
	var q fetchedRecordQueue
	check := func(when string, want int64) {
		t.Helper()
		if got := q.unprocessedElements(); got != want {
			t.Errorf("%s, the queue has %d elements, want %d", when, got, want)
		}
	}
	values := [][]byte{make([]byte, 300), make([]byte, 100)}
	for i, key := range elementCountKeys(values, 41) {
		q.put([]*kgo.Record{{Offset: int64(10 + i), Key: key, Value: values[i]}})
	}
	check("with two records", 41)
	q.endOffset = 16
	check("with twice as many unfetched records", 123)
	q.endOffset = 0
	q.take()
	check("while the first record is processed", 41)
	q.take()
	check("while the second record is processed", 11)
	q.take()
	check("after both records", 0)
	q.put([]*kgo.Record{{Offset: 12, Value: values[0]}})
	check("with a record that has no count", 1)
}
