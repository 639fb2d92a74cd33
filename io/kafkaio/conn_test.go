package kafkaio

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"
)

// A replayConn is a connection that replays canned responses.
type replayConn struct {
	net.Conn
	answers io.Reader
}

func (p replayConn) Read(b []byte) (int, error) { return p.answers.Read(b) }
func (replayConn) Close() error                 { return nil }
func (replayConn) Write(b []byte) (int, error)  { return len(b), nil }

// connWithRequests returns a connection to which the requests have been written, with correlation IDs that start at 0.
func connWithRequests(answers io.Reader, requests ...kmsg.Request) net.Conn {
	c := newEnvelopingConn(replayConn{answers: answers}, new(batchStore))
	for id, r := range requests {
		c.Write(new(kmsg.RequestFormatter).AppendRequest(nil, r, int32(id)))
	}
	return c
}

func framed(id int, r kmsg.Response) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, sizePrefixBytes), uint32(id))
	if r.IsFlexible() {
		b = append(b, 0)
	}
	b = r.AppendTo(b)
	binary.BigEndian.PutUint32(b, uint32(len(b)-sizePrefixBytes))
	return b
}

func fetchResponseWith(version int16, partitions ...kmsg.FetchResponseTopicPartition) *kmsg.FetchResponse {
	return &kmsg.FetchResponse{Version: version, SessionID: 7, Topics: []kmsg.FetchResponseTopic{{Topic: "t", Partitions: partitions}}}
}

func TestOnlyTheBatchesOfAResponseChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var requests []kmsg.Request
		var sent, want []byte
		var same batchStore // a second store, which assigns the same batch tickets as the store under test
		for id := range rapid.IntRange(1, 3).Draw(t, "answers") {
			version := rapid.Int16Range(4, new(kmsg.FetchRequest).MaxVersion()).Draw(t, "version")
			var plain, with []kmsg.FetchResponseTopicPartition
			for range rapid.IntRange(0, 2).Draw(t, "partitions") {
				p, _ := drawPartition(t)
				p.UnknownTags.Set(99, []byte("of a later broker"))
				plain = append(plain, p)
			}
			if rapid.IntRange(0, 3).Draw(t, "kind") > 0 {
				requests = append(requests, &kmsg.FetchRequest{Version: version})
				for _, p := range plain {
					with = append(with, envelopedBy(&same, p))
				}
			} else { // a metadata response whose bytes look like a fetch response
				requests, with = append(requests, new(kmsg.MetadataRequest)), plain
			}
			token := rapid.SampledFrom([]string{"", "\x00\x00\x00\x00", "\x00\x00\x00\x02ok"}).Draw(t, "token of SASL")
			sent = slices.Concat(sent, []byte(token), framed(id, fetchResponseWith(version, plain...)))
			want = slices.Concat(want, []byte(token), framed(id, fetchResponseWith(version, with...)))
		}
		slowly := rapid.SampledFrom([]func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, iotest.DataErrReader})
		got, err := io.ReadAll(slowly.Draw(t, "client")(connWithRequests(slowly.Draw(t, "broker")(bytes.NewReader(sent)), requests...)))
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("got\n%x, %v, want\n%x", got, err, want)
		}
	})
}

// The client never retrieves the batches of aborted transactions, so the connection must discard them.
func TestUnclaimedBatchesAreDiscarded(t *testing.T) {
	p := kmsg.FetchResponseTopicPartition{RecordBatches: plainBatch(0, 5, kgo.SnappyCompression())}
	fetch := &kmsg.FetchRequest{Version: 12}
	c := connWithRequests(bytes.NewReader(slices.Concat(framed(0, fetchResponseWith(12, p, p, p)), framed(1, fetchResponseWith(12, p)))), fetch, fetch).(*envelopingConn)
	if _, err := io.ReadAll(c); err != nil || len(c.store.batches) != 1 {
		t.Errorf("after a response with one batch, the batch store has %d (%v)", len(c.store.batches), err)
	}
	if err := c.Close(); err != nil || len(c.store.batches) > 0 {
		t.Errorf("after Close, the batch store has %d batches (%v)", len(c.store.batches), err)
	}
}

// A probe's response may directly follow one that the client is still reading.
func TestProbeResponseDiscardsNothing(t *testing.T) {
	p := kmsg.FetchResponseTopicPartition{RecordBatches: plainBatch(0, 5, kgo.SnappyCompression())}
	fetch := &kmsg.FetchRequest{Version: 12}
	c := connWithRequests(bytes.NewReader(slices.Concat(framed(0, fetchResponseWith(12, p, p, p)), framed(1, fetchResponseWith(12, p)))), fetch, fetch).(*envelopingConn)
	c.store.probeFetchesInFlight.Add(1)
	if _, err := io.ReadAll(c); err != nil || len(c.store.batches) != 4 {
		t.Errorf("of 4 batches, the batch store has %d (%v)", len(c.store.batches), err)
	}
	if err := c.Close(); err != nil || len(c.store.batches) > 0 {
		t.Errorf("after Close, the batch store has %d batches (%v)", len(c.store.batches), err)
	}
}

func TestTruncatedResponseIsUnchanged(t *testing.T) {
	sent := framed(0, fetchResponseWith(12, kmsg.FetchResponseTopicPartition{RecordBatches: plainBatch(0, 5, kgo.NoCompression())}))
	broken := errors.New("broken")
	for n := range len(sent) {
		got, err := io.ReadAll(connWithRequests(io.MultiReader(bytes.NewReader(sent[:n]), iotest.ErrReader(broken)), &kmsg.FetchRequest{Version: 12}))
		if !errors.Is(err, broken) || !bytes.HasPrefix(sent[:n], got) || n >= 8 && len(got) != n {
			t.Fatalf("of %d bytes, the client gets %x and %v", n, got, err)
		}
	}
}

func TestVeryLargeResponseIsUnchanged(t *testing.T) {
	batch := plainBatch(0, 1000, kgo.NoCompression())
	sent := framed(0, fetchResponseWith(12, kmsg.FetchResponseTopicPartition{RecordBatches: bytes.Repeat(batch, maxRewrittenBytes/len(batch)+1)}))
	if got, err := io.ReadAll(connWithRequests(bytes.NewReader(sent), &kmsg.FetchRequest{Version: 12})); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("of %d bytes, the client gets %d and %v", len(sent), len(got), err)
	}
}

func FuzzAnAnswerStaysOne(f *testing.F) {
	for _, version := range []int16{4, 11, 12, 17} {
		f.Add(framed(0, fetchResponseWith(version, kmsg.FetchResponseTopicPartition{RecordBatches: plainBatch(0, 5, kgo.NoCompression())}))[8:], version)
	}
	f.Fuzz(func(t *testing.T, body []byte, version int16) {
		sent := slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(4+len(body))), make([]byte, 4), body)
		got, err := io.ReadAll(connWithRequests(bytes.NewReader(sent), &kmsg.FetchRequest{Version: version}))
		if err != nil || int(int32At(got, 0)) != len(got)-sizePrefixBytes || !bytes.Contains(got, envelopeKey) && !bytes.Equal(got, sent) {
			t.Fatalf("%x becomes %x, %v", sent, got, err)
		}
	})
}
