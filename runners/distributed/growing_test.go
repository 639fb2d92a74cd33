package distributed_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/transforms"
)

// growingSplitSource is a source that gains one split per second, up to five. Each split contains ten numbers.
type growingSplitSource struct{ began time.Time }

func (growingSplitSource) Bounded() bool               { return false }
func (growingSplitSource) RefreshEvery() time.Duration { return time.Second }
func (s growingSplitSource) Splits(ctx context.Context, _ int) ([]source.Split, error) {
	return s.NewSplits(ctx, func(string) bool { return false })
}

func (s growingSplitSource) NewSplits(_ context.Context, known func(string) bool) (list []source.Split, err error) {
	for i := range min(5, 1+int(time.Since(s.began)/time.Second)) {
		if id := strconv.Itoa(i); !known(id) {
			list = append(list, source.Split{ID: id, Position: []byte("0")})
		}
	}
	return list, nil
}

func (s growingSplitSource) Open(_ context.Context, split source.Split) (source.Reader[string], error) {
	at, err := strconv.Atoi(string(split.Position))
	return &growingSplitReader{split: split, at: at}, err
}

type growingSplitReader struct {
	split source.Split
	at    int
}

func (b *growingSplitReader) Read(_ context.Context, most int, emit func(*string, model.Timestamp)) (source.Status, error) {
	for range min(most, 10-b.at) {
		text := fmt.Sprint(b.split.ID, " ", b.at)
		b.at++
		emit(&text, 0)
	}
	return source.Status{ResumeAfter: time.Second}, nil
}

func (b *growingSplitReader) Position() source.Split {
	return source.Split{ID: b.split.ID, Position: []byte(strconv.Itoa(b.at))}
}
func (b *growingSplitReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (b *growingSplitReader) Progress() source.Progress  { return source.Progress{} }
func (b *growingSplitReader) Close() error               { return nil }

// Splits that are discovered after the job has started are also read.
func TestNewSplitsAreFound(t *testing.T) {
	at := endpoint(t)
	var p model.Pipeline
	var got list[string]
	transforms.ForEach(transforms.Read(&p, growingSplitSource{time.Now()}), func(s string) { got.add(s) })
	job, err := distributed.Runner{Endpoint: at, KeyGroups: 3, CheckpointEvery: time.Second}.Start(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	waitFor(t, job, "the numbers of five splits", func() bool {
		got.mu.Lock()
		defer got.mu.Unlock()
		seen := map[string]bool{}
		for _, s := range got.all {
			seen[s] = true
		}
		return len(seen) == 50
	})
	job.Stop()
	if _, err := job.Wait(); err != runners.ErrStopped {
		t.Errorf("the job ended with %v", err)
	}
}
