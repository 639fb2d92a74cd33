package kafka

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestBatchesAreCompressedAsByJava(t *testing.T) {
	var batch []byte
	for _, size := range []int{1000, 1 << 20, 1 << 20} { // repeated calls reuse an LZ4 writer
		for i := 0; len(batch) < size; i++ {
			batch = fmt.Append(batch, "record ", i)
		}
		frame, codec := lz4BatchCompressor{}.Compress(new(bytes.Buffer), batch)
		// The LZ4 frame header: the magic number, independent blocks without checksums, and a 64 kB block size.
		if head := "\x04\x22\x4d\x18\x60\x40"; !bytes.HasPrefix(frame, []byte(head)) || len(frame) >= len(batch) {
			t.Fatalf("%d bytes become %d, which begin with %.6x; want fewer, and %x", len(batch), len(frame), frame, head)
		}
		if got, err := kgo.DefaultDecompressor().Decompress(frame, codec); err != nil || !bytes.Equal(got, batch) {
			t.Errorf("%d bytes decompress to %d different bytes, error %v", len(batch), len(got), err)
		}
	}
}

func TestIncompressibleBatchesAreSentAsTheyAre(t *testing.T) {
	batch := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(batch)
	if sent, codec := (lz4BatchCompressor{}).Compress(new(bytes.Buffer), batch); codec != kgo.CodecNone || !bytes.Equal(sent, batch) {
		t.Errorf("got %d bytes with codec %d, want the batch itself", len(sent), codec)
	}
}
