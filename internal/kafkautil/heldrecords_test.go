package kafkautil

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

type routedSink struct {
	Sink
	upserts bool
}

func (s *routedSink) WritesUpserts() bool { return s.upserts }

func (s *routedSink) NewRoute(*RecordCollector) context.Context { return NewRouteContext(s, nil, nil) }

// storedRecords has a tombstone, and a record with an empty value.
const storedRecords = `{"sink":"out","topic":"totals","key":"YQ==","value":null,"millis":1800000000000}
{"sink":"out","topic":"totals","key":null,"value":"","headers":[{"key":"aA==","value":"dg=="}],"millis":1800000000001}
`

func TestStoredRecordsPrecedeTheCollectedOnes(t *testing.T) {
	sink := new(routedSink)
	collector := RecordCollector{Sinks: map[Sink]string{sink: "out"}}
	collector.Add(&kgo.Record{Topic: "later", Context: sink.NewRoute(&collector)})
	if err := collector.PutBack([]byte(storedRecords)); err != nil {
		t.Fatal(err)
	}
	if r := collector.Records; len(r) != 3 || r[0].Value != nil || r[1].Value == nil || r[2].Topic != "later" {
		t.Fatalf("the collector has %+v", r)
	}

	encoded, err := collector.Take()
	if err != nil || !strings.HasPrefix(string(encoded), storedRecords) || len(collector.Records) > 0 {
		t.Errorf("the records are stored as %s, with the error %v", encoded, err)
	}
}

func TestAHeldUpsertThatHasBeenReplacedIsNotWritten(t *testing.T) {
	sink := &routedSink{upserts: true}
	collector := RecordCollector{Sinks: map[Sink]string{sink: "out"}}
	collector.Add(&kgo.Record{Topic: "totals", Key: []byte("a"), Value: []byte("85"), Context: sink.NewRoute(&collector)})
	if err := collector.PutBack([]byte(storedRecords)); err != nil {
		t.Fatal(err)
	}
	if r := collector.Records; len(r) != 2 || r[0].Key != nil || string(r[1].Value) != "85" {
		t.Errorf("the collector has %+v", r)
	}
}

func TestStoredRecordsNeedTheirSink(t *testing.T) {
	collector := RecordCollector{Sinks: map[Sink]string{new(routedSink): "other"}}
	if err := collector.PutBack([]byte(storedRecords)); err == nil || !strings.Contains(err.Error(), "the sink out") {
		t.Errorf("got the error %v", err)
	}
}
