package kafka_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// This file defines the test source and the test sink.

// A feed is a source of numbers with four splits. Each split emits ten numbers per second of event time, up to the
// position that the test has released. The fourth split contains only ten numbers.
type feed struct {
	each     int64
	released atomic.Int64
	slow     atomic.Bool // asynchronous calls block on the last released elements
}

const splits = 4

func (f *feed) release(n int64) { f.released.Store(n) }

func (*feed) Bounded() bool { return true }
func (*feed) Concurrent()   {}

func (*feed) Splits(context.Context, int) (list []source.Split, err error) {
	for i := range splits {
		list = append(list, source.Split{ID: fmt.Sprint(i), Position: []byte("0")})
	}
	return list, nil
}

func (f *feed) Open(_ context.Context, s source.Split) (source.Reader[int64], error) {
	r := &feedReader{feed: f, split: int64(s.ID[0] - '0'), end: f.each}
	if r.split == splits-1 {
		r.end = 10
	}
	var err error
	r.at, err = strconv.ParseInt(string(s.Position), 10, 64)
	return r, err
}

type feedReader struct {
	*feed
	split, at, end int64
}

func (r *feedReader) Read(_ context.Context, most int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	there := min(r.end, r.released.Load())
	for ; r.at < there && most > 0; r.at, most = r.at+1, most-1 {
		n := r.at*splits + r.split
		emit(&n, r.Watermark())
	}
	if r.at >= there && r.at < r.end {
		return source.Status{ResumeAfter: 5 * time.Millisecond}, nil
	}
	return source.Status{Done: r.at == r.end}, nil
}

func (r *feedReader) Position() source.Split {
	return source.Split{ID: fmt.Sprint(r.split), Position: []byte(fmt.Sprint(r.at))}
}
func (r *feedReader) Watermark() model.Timestamp { return model.Timestamp(r.at * 100_000) }
func (r *feedReader) Progress() source.Progress  { return source.Progress{Done: r.at, Total: r.end} }
func (*feedReader) Close() error                 { return nil }

// ledger is a two-phase commit sink that behaves like a file sink: prepared output is a draft until it is committed,
// and Sweep removes leftover drafts.
type ledger struct {
	mu     sync.Mutex
	drafts map[page][]string
	pages  map[page][]string
	made   int
	// commit, if set, is called before each commit, and may fail it.
	commit func(*ledger) error
	// These optional hooks are called after each prepare and each commit.
	prepared  func()
	committed func(again bool)
}

type page struct {
	Owner string
	N     int
}

func (l *ledger) lines() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lines := range l.pages {
		all = append(all, lines...)
	}
	return slices.Sorted(slices.Values(all))
}

func (l *ledger) Open(_ context.Context, s sink.Shard) (sink.Writer[string], error) {
	return &testSinkWriter{to: l, owner: s.Owner}, nil
}

func (l *ledger) Commit(_ context.Context, prepared []sink.Committable) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range prepared {
		var p page
		if err := json.Unmarshal(c.Data, &p); err != nil {
			return err
		}
		if l.commit != nil {
			if err := l.commit(l); err != nil {
				return err
			}
		}
		again := l.pages[p] != nil
		if lines := l.drafts[p]; lines != nil {
			l.pages[p] = lines
			delete(l.drafts, p)
		} else if !again {
			return &sink.MissingOutputError{Things: []string{fmt.Sprint("page ", p.N)}}
		}
		if l.committed != nil {
			l.committed(again)
		}
	}
	return nil
}

func (*ledger) Abort(context.Context, []sink.Committable) error { return nil }

func (l *ledger) Sweep(_ context.Context, owner string) (n int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range l.drafts {
		if p.Owner == owner {
			delete(l.drafts, p)
			n++
		}
	}
	return n, nil
}

type testSinkWriter struct {
	to    *ledger
	owner string
	lines []string
}

func (w *testSinkWriter) Write(_ context.Context, line *string, _ *model.Meta) error {
	w.lines = append(w.lines, *line)
	return nil
}

func (w *testSinkWriter) Prepare(context.Context) ([]byte, error) {
	l := w.to
	l.mu.Lock()
	defer l.mu.Unlock()
	if w.lines == nil {
		return nil, nil
	}
	if l.made++; l.drafts == nil {
		l.drafts, l.pages = map[page][]string{}, map[page][]string{}
	}
	p := page{w.owner, l.made}
	l.drafts[p], w.lines = w.lines, nil
	if l.prepared != nil {
		l.prepared()
	}
	return json.Marshal(p)
}

func (*testSinkWriter) Close() error { return nil }
