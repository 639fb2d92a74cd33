package filesource

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A reader is a [source.Reader] for one split. Its elements have no event time, so its watermark stays at
// MinTimestamp.
type reader[T any] struct {
	splitReaderCore
	decode      Decoder[T]
	decodeBatch BatchDecoder[T]
}

//go:noinline
func (r *reader[T]) Read(ctx context.Context, max int, emit func(*T, model.Timestamp)) (source.Status, error) {
	if ok, status, err := mayDecode(ctx, &r.splitReaderCore); !ok {
		return status, err
	}
	return readStatus(&r.splitReaderCore, r.decode(max, emit))
}

// Fill implements [source.Filler]. It is like Read, but decodes into the caller's slices.
//
//go:noinline
func (r *reader[T]) Fill(ctx context.Context, vs []T, times []model.Timestamp) (int, source.Status, error) {
	if ok, status, err := mayDecode(ctx, &r.splitReaderCore); !ok {
		return 0, status, err
	}
	n, err := r.decodeBatch(vs)
	for i := range n {
		times[i] = model.NoTimestamp
	}
	status, err := readStatus(&r.splitReaderCore, err)
	return n, status, err
}

// splitReaderCore is the non-generic core of a reader.
type splitReaderCore struct {
	files *Files
	id    string
	in    *Input
	done  bool
}

// mayReadInterval is how often a waiting reader calls [Files.MayRead].
const mayReadInterval = 5 * time.Millisecond

// mayDecode reports whether a Read may call the decoder. If not, it also returns the result of that Read.
func mayDecode(ctx context.Context, r *splitReaderCore) (bool, source.Status, error) {
	if err := ctx.Err(); err != nil {
		return false, source.Status{}, err
	}
	if r.done {
		return false, source.Status{Done: true}, nil
	}
	if r.files.MayRead != nil && !r.files.MayRead() {
		return false, source.Status{ResumeAfter: mayReadInterval}, nil
	}
	return true, source.Status{}, nil
}

// readStatus converts a decoder's error to the result of Read. It is not a method, because a method would
// be compiled for each reader type.
func readStatus(r *splitReaderCore, err error) (source.Status, error) {
	if err == nil {
		return source.Status{}, nil
	}
	if err == io.EOF {
		if changed := r.in.stream.raw.checkUnchanged(); changed != nil {
			err = changed
		}
	}
	var long *TooLongError
	switch {
	case err == io.EOF:
		r.done = true
		return source.Status{Done: true}, nil
	case errors.As(err, &long):
		err = fmt.Errorf("%s: the line at byte %d: %w", r.in.File.Path, r.in.Start(), err)
	}
	return source.Status{}, fmt.Errorf("%s: %w", r.files.Name, err)
}

func (r *splitReaderCore) Position() source.Split {
	done, total := r.in.progress()
	return source.Split{ID: r.id, Position: r.in.currentPosition().encode(), Size: total - done}
}

// Part returns the reader's file and offset, so that the out-of-orderness of a whole file can be measured.
//
//go:noinline
func (r *splitReaderCore) Part() timestats.SplitLocation {
	p := r.in.currentPosition()
	return timestats.SplitLocation{Input: string(p.Path), Offset: p.Offset}
}

func (r *splitReaderCore) Watermark() model.Timestamp { return model.MinTimestamp }

//go:noinline
func (r *splitReaderCore) Progress() source.Progress {
	done, total := r.in.progress()
	if r.done {
		done = total
	}
	return source.Progress{Done: done, Total: total}
}

// TrySplit implements [source.Splitter]. Like Splits, it does not split compressed or unsplittable files, or produce
// splits below the minimum split size.
func (r *splitReaderCore) TrySplit(fraction float64) (source.Split, bool, error) {
	if !(fraction >= 0 && fraction < 1) {
		return source.Split{}, false, fmt.Errorf("%s: invalid split fraction %v; it must be at least 0 and less than 1", r.files.Name, fraction)
	}
	if r.done || r.files.Options.Unsplittable || r.in.Unsplittable {
		return source.Split{}, false, nil
	}
	p, ok := r.in.splitOff(r.files, fraction)
	if !ok {
		return source.Split{}, false, nil
	}
	return source.Split{ID: rangeID(p.Path, p.Start, p.End), Position: p.encode(), Size: p.End - p.Start}, true, nil
}

//go:noinline
func (r *splitReaderCore) Close() error { return r.in.Close() }
