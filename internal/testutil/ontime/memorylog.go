package ontime

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A memoryLog is an unbounded source with one split.
type memoryLog struct {
	mu     sync.Mutex
	events []int64
}

func (l *memoryLog) add(second int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, second)
}

func (l *memoryLog) from(offset int) []int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.events[offset:]
}

func (*memoryLog) Bounded() bool { return false }

func (l *memoryLog) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{new(memoryReader).Position()}, nil
}

func (l *memoryLog) Open(_ context.Context, s source.Split) (source.Reader[int64], error) {
	next, err := strconv.Atoi(string(s.Position))
	return &memoryReader{l, next}, err
}

type memoryReader struct {
	log  *memoryLog
	next int
}

func (r *memoryReader) Read(_ context.Context, limit int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	events := r.log.from(r.next)
	if len(events) == 0 {
		return source.Status{ResumeAfter: 5 * time.Millisecond}, nil
	}
	for _, second := range events[:min(limit, len(events))] {
		r.next++
		emit(&second, model.NoTimestamp)
	}
	return source.Status{}, nil
}

func (r *memoryReader) Position() source.Split {
	return source.Split{ID: "log", Position: []byte(strconv.Itoa(r.next))}
}

func (*memoryReader) Watermark() model.Timestamp { return model.MinTimestamp }
func (*memoryReader) Progress() source.Progress  { return source.Progress{} }
func (*memoryReader) Close() error               { return nil }
