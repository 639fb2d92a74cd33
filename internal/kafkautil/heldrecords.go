package kafkautil

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file encodes the records of a [RecordCollector], so that a key group can keep them in its state for a later transaction.

// A heldRecord is a stored format. JSON keeps the difference between a tombstone and an empty value.
type heldRecord struct {
	Sink    string       `json:"sink"`
	Topic   string       `json:"topic"`
	Key     []byte       `json:"key"`
	Value   []byte       `json:"value"`
	Headers []heldHeader `json:"headers,omitempty"`
	Millis  int64        `json:"millis"`
}

type heldHeader struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
}

// Take empties the collector, and returns the encoding of its records.
func (o *RecordCollector) Take() ([]byte, error) {
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	for _, r := range o.TakeRecords() {
		held := heldRecord{Sink: o.Sinks[r.Context.(*Route).Sink], Topic: r.Topic, Key: r.Key, Value: r.Value, Millis: r.Timestamp.UnixMilli()}
		for _, h := range r.Headers {
			held.Headers = append(held.Headers, heldHeader{[]byte(h.Key), h.Value})
		}
		if err := encoder.Encode(held); err != nil {
			return nil, err
		}
	}
	return encoded.Bytes(), nil
}

// PutBack inserts concatenated results of Take before the collected records. Of the upserts, it keeps only the last of each
// key, because the earlier ones are the results that were held back.
func (o *RecordCollector) PutBack(encoded []byte) error {
	routes := map[string]context.Context{}
	for s, name := range o.Sinks {
		routes[name] = s.NewRoute(o)
	}

	var all []*kgo.Record
	for decoder := json.NewDecoder(bytes.NewReader(encoded)); decoder.More(); {
		var held heldRecord
		if err := decoder.Decode(&held); err != nil {
			return fmt.Errorf("decoding the records that were held back: %w", err)
		}
		r := &kgo.Record{Topic: held.Topic, Key: held.Key, Value: held.Value, Timestamp: time.UnixMilli(held.Millis), Context: routes[held.Sink]}
		if r.Context == nil {
			return fmt.Errorf("records for the sink %s were held back while a row failed, but this program has no such sink; keep the sink until they are written", held.Sink)
		}
		for _, h := range held.Headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
		}
		all = append(all, r)
	}
	for _, r := range withoutReplaced(append(all, o.TakeRecords()...)) {
		o.Add(r)
	}
	return nil
}

func withoutReplaced(records []*kgo.Record) (kept []*kgo.Record) {
	type row struct{ topic, key string }
	isReplaced := map[row]bool{}
	for _, r := range slices.Backward(records) {
		if r.Context.(*Route).Sink.WritesUpserts() {
			id := row{r.Topic, string(r.Key)}
			if isReplaced[id] {
				continue
			}
			isReplaced[id] = true
		}
		kept = append(kept, r)
	}
	slices.Reverse(kept)
	return kept
}
