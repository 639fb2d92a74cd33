package kafkaio

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
)

func TestLongRecordsStayCompressedUntilTheyAreRead(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	const records, recordBytes = 40, 500_000
	for _, codec := range codecs[1:] {
		var p kmsg.FetchResponseTopicPartition
		for offset := range int64(records) {
			b := kmsg.RecordBatch{FirstOffset: offset, NumRecords: 1, Records: encodeRecords(kmsg.Record{Value: make([]byte, recordBytes)})}
			p.RecordBatches = append(p.RecordBatches, encodeBatch(b, codec)...)
		}
		fetched, _ := process(enveloped(p), 0, kgo.ReadCommitted())
		r := readerOf(fetched, 0, records)
		if queued := r.fetcher.bufferedBytes; queued > 2*int64(len(p.RecordBatches))+records*1000 {
			t.Errorf("a response of %d bytes is queued as %d bytes", len(p.RecordBatches), queued)
		}

		total := 0
		for !r.hasEnded() {
			to := recordOutput{limit: records, records: make([]Record, records), times: make([]model.Timestamp, records)}
			if err := r.readFetched(t.Context(), &to); err != nil || to.n == 0 || (to.n-1)*recordBytes > maxOutputBytes {
				t.Fatalf("one call returns %d records and %v", to.n, err)
			}
			for _, record := range to.records[:to.n] {
				total += len(record.Value)
			}
		}
		if total != records*recordBytes {
			t.Errorf("the values have %d bytes, want %d", total, records*recordBytes)
		}
	}
}
