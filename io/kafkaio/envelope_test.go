package kafkaio

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
)

type fataler interface{ Fatalf(string, ...any) }

const transactionBit = 0x10

func encodeRecords(records ...kmsg.Record) (b []byte) {
	for _, r := range records {
		body := r.AppendTo(nil)[1:] // strip the length prefix, which is 0
		b = append(kbin.AppendVarint(b, int32(len(body))), body...)
	}
	return b
}

// encodeBatch compresses b's records, and sets its length and checksum.
func encodeBatch(b kmsg.RecordBatch, codec kgo.CompressionCodec) []byte {
	if c, _ := kgo.DefaultCompressor(codec); c != nil {
		var used kgo.CompressionCodecType
		b.Records, used = c.Compress(new(bytes.Buffer), b.Records)
		b.Attributes |= int16(used)
	}
	b.Magic = 2
	return withLengthAndChecksum(b.AppendTo(nil))
}

func withLengthAndChecksum(batch []byte) []byte {
	binary.BigEndian.PutUint32(batch[batchLengthPos:], uint32(len(batch)-leaderEpochPos))
	binary.BigEndian.PutUint32(batch[checksumPos:], crc32.Checksum(batch[attributesPos:], castagnoli))
	return batch
}

// plainBatch returns a batch of n records, whose first offset is given by the first argument.
func plainBatch(first int64, n int32, codec kgo.CompressionCodec) []byte {
	b := kmsg.RecordBatch{FirstOffset: first, LastOffsetDelta: n - 1, NumRecords: n, FirstTimestamp: 1000}
	for i := range n {
		b.Records = append(b.Records, encodeRecords(kmsg.Record{OffsetDelta: i, TimestampDelta64: int64(i), Key: []byte("k"), Value: []byte("value")})...)
	}
	return encodeBatch(b, codec)
}

var (
	codecs    = []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
	someBytes = rapid.OneOf(rapid.Just([]byte(nil)), rapid.Just([]byte{}), rapid.SliceOfN(rapid.Byte(), 1, 5), rapid.Just(make([]byte, 200)))
	someTime  = rapid.OneOf(rapid.Int64Range(-2, 70), rapid.Just(int64(1_700_000_000_000)), rapid.Int64())
)

// drawRecords fills b with random records. It leaves offset gaps between and after them, as compaction does.
func drawRecords(t *rapid.T, b *kmsg.RecordBatch) {
	removed := rapid.SampledFrom([]int32{0, 0, 0, 0, 1, 100, 1 << 27})
	b.NumRecords = rapid.SampledFrom([]int32{0, 1, 3, 4, 5, 9}).Draw(t, "records")
	var next int32
	for range b.NumRecords {
		next += removed.Draw(t, "removed")
		r := kmsg.Record{OffsetDelta: next, TimestampDelta64: someTime.Draw(t, "delta"), Key: someBytes.Draw(t, "key"), Value: someBytes.Draw(t, "value")}
		for range rapid.SampledFrom([]int{0, 0, 0, 1, 2}).Draw(t, "headers") {
			r.Headers = append(r.Headers, kmsg.Header{Key: string(someBytes.Draw(t, "name")), Value: someBytes.Draw(t, "header")})
		}
		b.Records = append(b.Records, encodeRecords(r)...)
		next++
	}
	b.LastOffsetDelta = max(0, next-1+removed.Draw(t, "removed last"))
}

// drawPartition generates a random fetch response for a partition. It also returns offsets near the batch boundaries.
func drawPartition(t *rapid.T) (p kmsg.FetchResponseTopicPartition, offsets []int64) {
	p, offsets = kmsg.NewFetchResponseTopicPartition(), []int64{0}
	open := map[int64]int64{} // the first offsets of transactions, by producer
	var next int64
	for epoch := range rapid.Int32Range(0, 8).Draw(t, "batches") {
		b := kmsg.RecordBatch{FirstOffset: next, PartitionLeaderEpoch: epoch, ProducerID: rapid.Int64Range(-1, 1).Draw(t, "producer"),
			FirstTimestamp: someTime.Draw(t, "first"), MaxTimestamp: someTime.Draw(t, "latest"), Attributes: rapid.SampledFrom([]int16{0, appendTimeBit}).Draw(t, "kind of time")}
		began, isOpen := open[b.ProducerID]
		if b.ProducerID >= 0 {
			b.Attributes |= transactionBit
		}
		if isOpen && rapid.Bool().Draw(t, "ends") {
			commits := rapid.ByteRange(0, 1).Draw(t, "commits")
			b.Attributes, b.NumRecords, b.Records = b.Attributes|controlBit, 1, encodeRecords(kmsg.Record{Key: []byte{0, 0, 0, commits}})
			if delete(open, b.ProducerID); commits == 0 {
				p.AbortedTransactions = append(p.AbortedTransactions, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: b.ProducerID, FirstOffset: began})
			}
		} else if drawRecords(t, &b); b.ProducerID >= 0 && !isOpen {
			open[b.ProducerID] = next
		}
		batch := encodeBatch(b, rapid.SampledFrom(codecs).Draw(t, "codec"))
		switch rapid.IntRange(0, 30).Draw(t, "oddity") {
		case 17:
			batch[len(batch)-1]++
		case 18:
			old := kmsg.MessageV1{Offset: next, Magic: 1, Value: make([]byte, 60)}
			old.MessageSize, old.CRC = int32(len(old.AppendTo(nil))-leaderEpochPos), int32(crc32.ChecksumIEEE(old.AppendTo(nil)[magicBytePos:]))
			batch = old.AppendTo(nil)
		}
		p.RecordBatches = append(p.RecordBatches, batch...)
		offsets = append(offsets, next+1, next+2, next+int64(b.LastOffsetDelta), next+int64(b.LastOffsetDelta)+1)
		next += int64(b.LastOffsetDelta) + 1
	}
	if cut := rapid.SampledFrom([]int{0, 0, 1, 30, 70}).Draw(t, "cut off"); cut < len(p.RecordBatches) {
		p.RecordBatches = p.RecordBatches[:len(p.RecordBatches)-cut]
	}
	return p, offsets
}

// testBatchStore stores the record batches that enveloped replaces with placeholder records (envelopes).
var testBatchStore batchStore

func enveloped(p kmsg.FetchResponseTopicPartition) kmsg.FetchResponseTopicPartition {
	return envelopedBy(&testBatchStore, p)
}

func envelopedBy(d *batchStore, p kmsg.FetchResponseTopicPartition) kmsg.FetchResponseTopicPartition {
	all := byteSlices{store: d}
	all.addPartitionBatches(p.RecordBatches)
	p.RecordBatches = slices.Concat(all.list...)
	return p
}

// limitedDecompressor returns a decompressor with a low limit, since a fuzzed batch may claim gigabytes.
var limitedDecompressor = sync.OnceValue(func() kgo.Decompressor {
	client, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(4 << 20)) // this client never connects
	if err != nil {
		panic(err)
	}
	defer client.Close()
	return client.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
})

// process handles a partition's fetch response as the fetcher's client would.
func process(p kmsg.FetchResponseTopicPartition, from int64, level kgo.IsolationLevel) (kgo.FetchPartition, int64) {
	opts := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: from, IsolationLevel: level, Topic: "t"}
	got, next := kgo.ProcessFetchPartition(opts, &p, limitedDecompressor(), nil)
	for _, r := range got.Records {
		testBatchStore.OnFetchRecordBuffered(r)
	}
	return got, next
}

// seen holds a record that a reader emitted, and the reader's position at that time.
type seen struct {
	Record
	at    model.Timestamp
	next  int64
	epoch int32
}

// readerOf returns a reader for the offsets [from, end), with the records of p already fetched.
func readerOf(p kgo.FetchPartition, from, end int64) *reader {
	f := newTestFetcher("t")
	f.decompressor = limitedDecompressor()
	f.deliver(kgo.FetchTopicPartition{Topic: "t", FetchPartition: kgo.FetchPartition{Records: p.Records}})
	r := &reader{partitionCursor: partitionCursor{topic: "t", next: from, end: end}, fetcher: f, queue: f.queues[partitionKey{"t", 0}]}
	never := time.Now().Add(time.Hour) // a future poll time keeps the reader from waiting for the end offset
	r.queue.endOffsetPolledAt.Store(&never)
	return r
}

func readAll(t fataler, r *reader, most int) (all []seen, err error) {
	for n := 1; n > 0 && err == nil; {
		before := len(all)
		to := recordOutput{limit: most, emitBuffer: new(Record), emit: func(rec *Record, at model.Timestamp) { all = append(all, seen{*rec, at, r.next, r.leaderEpoch}) }}
		err = r.readFetched(context.Background(), &to)
		if n = to.n; n > most || n != len(all)-before {
			t.Fatalf("asked for %d records, it emits %d and counts %d", most, len(all)-before, n)
		}
	}
	return all, err
}

// fillAll is like readAll, but reads as Fill does, into a buffer that contains stale records. It does not record
// positions.
func fillAll(r *reader, most int) (all []seen, err error) {
	other := Record{"other", 9, 9, []byte("key"), []byte("value"), []Header{{Key: "header"}}}
	for n := 1; n > 0 && err == nil; {
		to := recordOutput{limit: most, records: slices.Repeat([]Record{other}, most), times: make([]model.Timestamp, most)}
		err = r.readFetched(context.Background(), &to)
		for n = 0; n < to.n; n++ {
			all = append(all, seen{Record: to.records[n], at: to.times[n]})
		}
	}
	return all, err
}

// decodedByClient returns the expected reader output for records that the client has decoded.
func decodedByClient(p kgo.FetchPartition, end int64) (all []seen) {
	for _, r := range p.Records {
		if end >= 0 && r.Offset >= end {
			break
		}
		if !r.Attrs.IsControl() {
			all = append(all, seen{Record{r.Topic, r.Partition, r.Offset, r.Key, r.Value, r.Headers}, eventTime(r.Timestamp), r.Offset + 1, r.LeaderEpoch})
		}
	}
	return all
}

func TestEnvelopesMatchTheClient(t *testing.T) {
	envelopes := 0
	rapid.Check(t, func(t *rapid.T) {
		p, offsets := drawPartition(t)
		for _, from := range offsets {
			level := rapid.SampledFrom([]kgo.IsolationLevel{kgo.ReadCommitted(), kgo.ReadUncommitted()}).Draw(t, "level")
			end := rapid.OneOf(rapid.Just(int64(-1)), rapid.SampledFrom(offsets)).Draw(t, "end")
			if end < from {
				end = -1
			}
			plain, wantNext := process(p, from, level)
			got, next := process(enveloped(p), from, level)
			if next != wantNext || !reflect.DeepEqual(got.Err, plain.Err) {
				t.Fatalf("from %d, the client resumes at %d with %v, want %d with %v", from, next, got.Err, wantNext, plain.Err)
			}
			if slices.ContainsFunc(got.Records, isEnvelope) {
				envelopes++
			}
			r := readerOf(got, from, end)
			all, err := readAll(t, r, rapid.IntRange(1, 12).Draw(t, "most"))
			if want := decodedByClient(plain, end); err != nil || !reflect.DeepEqual(all, want) {
				t.Fatalf("from %d to %d, got\n%v, %v, want\n%v", from, end, all, err, want)
			}
			again, _ := process(enveloped(p), from, level)
			filler := readerOf(again, from, end)
			filled, err := fillAll(filler, rapid.IntRange(1, 12).Draw(t, "room"))
			same := func(a, b seen) bool { return reflect.DeepEqual(a.Record, b.Record) && a.at == b.at }
			if err != nil || !slices.EqualFunc(filled, all, same) || filler.partitionCursor != r.partitionCursor {
				t.Fatalf("from %d to %d, Fill returns\n%v, %v, but Read returns\n%v", from, end, filled, err, all)
			}
			if r.next > next || end >= 0 && r.next > end {
				t.Fatalf("the reader is at %d, the client at %d, and the end at %d", r.next, next, end)
			}
		}
	})
	if envelopes == 0 {
		t.Error("no batch was in an envelope")
	}
}

// The checksum is recomputed, so that corrupt input reaches the record decoder.
func FuzzEnvelopesGiveWhatTheClientGives(f *testing.F) {
	for _, codec := range codecs {
		f.Add(plainBatch(7, 5, codec), int64(8))
	}
	odd := kmsg.Record{OffsetDelta: 1 << 28, TimestampDelta64: math.MinInt64, Headers: []kmsg.Header{{Key: "h"}}}
	f.Add(encodeBatch(kmsg.RecordBatch{NumRecords: 4, LastOffsetDelta: 1 << 29, Records: encodeRecords(kmsg.Record{}, odd, odd, kmsg.Record{})}, codecs[0]), int64(0))
	f.Fuzz(func(t *testing.T, batch []byte, from int64) {
		if len(batch) < firstRecordPos || from < 0 {
			return
		}
		p := kmsg.FetchResponseTopicPartition{RecordBatches: withLengthAndChecksum(bytes.Clone(batch))}
		with := enveloped(p)
		defer clear(testBatchStore.batches)
		if bytes.Equal(with.RecordBatches, p.RecordBatches) {
			return
		}
		plain, _ := process(p, from, kgo.ReadCommitted())
		got, _ := process(with, from, kgo.ReadCommitted())
		all, err := readAll(t, readerOf(got, from, -1), 3)
		want := decodedByClient(plain, -1)
		if err != nil { // the client may silently skip corrupt data
			if want = want[:min(len(all), len(want))]; isValidBatch(p) {
				t.Fatalf("a valid batch failed with %v", err)
			}
		}
		if got.Err != nil || plain.Err != nil && err == nil || len(all)+len(want) > 0 && !reflect.DeepEqual(all, want) {
			t.Fatalf("got\n%v, %v, %v, want\n%v, %v", all, got.Err, err, want, plain.Err)
		}
	})
}

// isValidBatch reports whether the client decodes all records of a batch, with offsets inside the batch's range.
func isValidBatch(p kmsg.FetchResponseTopicPartition) bool {
	batch := p.RecordBatches
	all, _ := process(p, math.MinInt64, kgo.ReadUncommitted())
	first := int64At(batch, 0)
	return len(all.Records) == int(int32At(batch, recordCountPos)) && !slices.ContainsFunc(all.Records, func(r *kgo.Record) bool {
		return r.Offset < first || r.Offset > first+int64(int32At(batch, lastOffsetDeltaPos))
	})
}

func TestCorruptBatchIsNeverSkipped(t *testing.T) {
	plain, zipped := plainBatch(10, 5, kgo.NoCompression()), plainBatch(10, 5, kgo.GzipCompression())
	for words, c := range map[string]struct {
		batch []byte
		next  int64
	}{
		"the batch contains a corrupt record": {plain[:len(plain)-2], 14},
		"decompression failed":                {zipped[:len(zipped)-9], 10},
	} {
		p := kmsg.FetchResponseTopicPartition{RecordBatches: append(withLengthAndChecksum(c.batch), plainBatch(15, 5, kgo.NoCompression())...)}
		got, _ := process(enveloped(p), 10, kgo.ReadCommitted())
		r := readerOf(got, 10, -1)
		for range 2 {
			_, err := readAll(t, r, 100)
			if err == nil || !strings.Contains(err.Error(), `offsets 10 to 14 of partition 0 of topic "t": `+words) || r.next != c.next {
				t.Errorf("the reader is at %d with %v, want %d and an error containing %s", r.next, err, c.next, words)
			}
		}
	}
}

func TestCompactedOffsetsAreSkipped(t *testing.T) {
	batch := plainBatch(0, 5, kgo.NoCompression())
	binary.BigEndian.PutUint32(batch[lastOffsetDeltaPos:], 9)
	got, _ := process(enveloped(kmsg.FetchResponseTopicPartition{RecordBatches: withLengthAndChecksum(batch)}), 0, kgo.ReadCommitted())
	r := readerOf(got, 0, 10)
	if all, err := readAll(t, r, 2); len(all) != 5 || err != nil || !r.hasEnded() {
		t.Errorf("after %d records, the reader is at %d with %v", len(all), r.next, err)
	}
}

func TestARecordInAnEnvelopeCostsNoAllocation(t *testing.T) {
	got, _ := process(enveloped(kmsg.FetchResponseTopicPartition{RecordBatches: plainBatch(0, 2000, kgo.SnappyCompression())}), 0, kgo.ReadCommitted())
	if len(got.Records) != 1 {
		t.Fatalf("the client has decoded %d records", len(got.Records))
	}
	r := readerOf(got, 0, -1)
	var errs error
	if n := testing.AllocsPerRun(10, func() {
		_, err := r.Read(t.Context(), 100, func(*Record, model.Timestamp) {})
		errs = errors.Join(errs, err)
	}); n > 0 || errs != nil || r.next != 1100 {
		t.Errorf("100 records cost %v allocations, and the reader is at %d with %v", n, r.next, errs)
	}
}

// MaxBufferedBytes counts only queued batches. The queue must not retain the whole response, which also contains
// aborted batches and other partitions' batches.
func TestQueuedCompressedTransactionsRetainNoResponse(t *testing.T) {
	marker := encodeBatch(kmsg.RecordBatch{
		FirstOffset: 100, Attributes: transactionBit | controlBit, NumRecords: 1,
		Records: encodeRecords(kmsg.Record{Key: []byte{0, 0, 0, 1}, Value: make([]byte, 6)}),
	}, kgo.NoCompression())
	p := enveloped(kmsg.FetchResponseTopicPartition{RecordBatches: append(plainBatch(0, 100, kgo.ZstdCompression()), marker...)})
	answer := weak.Make(&p.RecordBatches[0])
	got, _ := process(p, 0, kgo.ReadCommitted())
	r := readerOf(got, 0, -1)
	if runtime.GC(); answer.Value() != nil {
		t.Error("the queue keeps the response in memory")
	}
	if all, err := readAll(t, r, 7); len(all) != 100 || err != nil || r.next != 101 {
		t.Errorf("after %d records, the reader is at %d with %v", len(all), r.next, err)
	}
}

func TestDiscardedBatchEndsItsQueueAndIsNotSkipped(t *testing.T) {
	p := enveloped(kmsg.FetchResponseTopicPartition{RecordBatches: slices.Concat(
		plainBatch(0, 5, kgo.SnappyCompression()), plainBatch(5, 5, kgo.SnappyCompression()), plainBatch(10, 5, kgo.SnappyCompression()))})
	testBatchStore.discard([]storedBatchID{testBatchStore.lastID - 1})
	got, _ := process(p, 0, kgo.ReadCommitted())
	r := readerOf(got, 0, -1)
	if first, err := r.fetcher.takeBatch(r.queue); len(first) != 1 || first[0].Offset != 4 || err != nil {
		t.Fatalf("the queue begins with %d envelopes and %v", len(first), err)
	}
	if rest, err := r.fetcher.takeBatch(r.queue); len(rest) > 0 || !errors.Is(err, errBatchDiscarded) {
		t.Errorf("the queue continues with %d envelopes and %v", len(rest), err)
	}
}
