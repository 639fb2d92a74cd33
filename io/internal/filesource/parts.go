package filesource

import (
	"context"
	"math/rand/v2"

	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/model"
)

const (
	// maxCostlyParts limits the parts of a sample if each costs a request, or the decoding of whole pages.
	maxCostlyParts = 3
	// partBufferBytes is the read buffer of a part.
	partBufferBytes = 16 << 10
)

// SampleParts returns up to the given number of elements of a file, as stretches of consecutive elements from up to the
// given number of places. A part may start inside a record that spans lines, and it ends at its first error, so the result
// is suitable only for estimates. The source must not be used for anything else.
func SampleParts[T any](ctx context.Context, src *Source[T], f File, parts, elements int) (sample [][]T) {
	src.Files.Options.Unsplittable = false // or each part would be decoded ahead
	parts = min(parts, int(f.Size/partBufferBytes)+1)
	if f.Format != compression.None {
		parts = 1
	} else if src.Files.Options.Rows || f.store().isRemote() {
		parts = min(parts, maxCostlyParts)
	}

	for _, p := range unevenParts(f, int64(parts)) {
		in, err := src.Files.openPart(ctx, p)
		if err != nil {
			break
		}
		var part []T
		decode, _, err := src.decoders(ctx, in)
		if err == nil {
			_ = decode(elements/parts, func(v *T, _ model.Timestamp) { part = append(part, *v) })
		}
		in.Close()
		sample = append(sample, part)
		if in.Unsplittable {
			break
		}
	}
	return sample
}

// unevenParts divides a file at repeatable random offsets. Even distances could match a period of its values.
func unevenParts(f File, count int64) []position {
	random := rand.New(rand.NewPCG(1, 1))
	size := f.Size / count
	parts := []position{f.wholeFilePosition()}
	for i := int64(1); i < count; i++ {
		p := f.wholeFilePosition()
		p.Start = i*size - random.Int64N(size/2+1)
		p.Offset = p.Start
		p.Line = unknownLine
		parts[i-1].End = p.Start
		parts = append(parts, p)
	}
	return parts
}

func (s *Files) openPart(ctx context.Context, p position) (*Input, error) {
	if s.Options.Rows {
		return s.openInputAt(ctx, p)
	}
	in, err := openInput(ctx, p, s.Options.Text, s.maxLineBytes(), partBufferBytes)
	if err != nil {
		return nil, err
	}

	// Errors are discarded, so they must not read the file up to here for their line numbers.
	in.position.Line = 0
	return in, nil
}
