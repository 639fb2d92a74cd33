package distributed

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// An event is an element of a [feed].
type event struct {
	at    model.Timestamp
	value model.KV[string, int]
}

// A feed is a source of out-of-order elements that is read in small batches.
type feed struct {
	splits [][]event
	// hasty makes the watermark follow the highest timestamp read, so some elements are late. Otherwise the watermark
	// advances as far as it can without making elements late.
	hasty bool
	// endless makes the source unbounded, although no further elements arrive.
	endless bool
	// silent makes the first split emit no elements and no watermark. The split soon becomes idle.
	silent bool
	// pause is the delay between batches of elements.
	pause time.Duration
	// later is the number of splits that are discovered only after reading has started.
	later int
	// partitioned makes the watermark wait for the splits that are discovered later.
	partitioned bool
}

const second = model.Timestamp(1_000_000)

// newRandomFeed returns a random source that spans a few minutes of event time. The value function generates each element's
// value.
func newRandomFeed(luck *rand.Rand, value func(at model.Timestamp) model.KV[string, int]) *feed {
	f := &feed{splits: make([][]event, 1+luck.IntN(3))}
	for i := range f.splits {
		at := model.Timestamp(0)
		for range 5 + luck.IntN(25) {
			at += model.Timestamp(luck.IntN(30)) * second
			shaken := max(0, at-model.Timestamp(luck.IntN(90))*second)
			f.splits[i] = append(f.splits[i], event{shaken, value(shaken)})
		}
	}
	return f
}

func (f *feed) Bounded() bool { return !f.endless }

func (f *feed) Splits(context.Context, int) ([]source.Split, error) {
	return f.list(len(f.splits) - f.later), nil
}

// IdleAfter implements [addBoundedSource.Idling].
func (f *feed) IdleAfter() time.Duration {
	if f.silent {
		return 3 * time.Second
	}
	return 0
}

// RefreshEvery implements [addBoundedSource.Growing].
func (f *feed) RefreshEvery() time.Duration { return time.Duration(f.later) * time.Second }

// ListEvery implements [addBoundedSource.Partitioned].
func (f *feed) ListEvery() time.Duration {
	if f.partitioned {
		return time.Second
	}
	return 0
}

// NewSplits implements [addBoundedSource.Growing].
func (f *feed) NewSplits(_ context.Context, known func(string) bool) ([]source.Split, error) {
	return slices.DeleteFunc(f.list(len(f.splits)), func(s source.Split) bool { return known(s.ID) }), nil
}

func (f *feed) list(n int) (list []source.Split) {
	for i := range n {
		list = append(list, source.Split{ID: fmt.Sprint(i), Position: []byte{0}})
	}
	return list
}

func (f *feed) Open(_ context.Context, s source.Split) (source.Reader[model.KV[string, int]], error) {
	var i int
	if _, err := fmt.Sscan(s.ID, &i); err != nil {
		return nil, err
	}
	at, _ := binary.Uvarint(s.Position)
	return &feedSplitReader{feed: f, split: s, list: f.splits[i], at: int(at)}, nil
}

// end returns the end of the last minute that contains an element. A watermark at that time fires all windows.
func (f *feed) end() (end model.Timestamp) {
	for _, split := range f.splits {
		for _, e := range split {
			end = max(end, (e.at/60/second+1)*60*second)
		}
	}
	return end
}

type feedSplitReader struct {
	*feed
	split source.Split
	list  []event
	at    int
}

func (r *feedSplitReader) Read(_ context.Context, most int, emit func(*model.KV[string, int], model.Timestamp)) (source.Status, error) {
	for range min(most, 4, len(r.list)-r.at) {
		e := r.list[r.at]
		r.at++
		emit(&e.value, e.at)
	}
	if r.at < len(r.list) {
		return source.Status{ResumeAfter: r.pause + time.Duration(r.at%2)}, nil
	}
	return source.Status{Done: !r.endless, ResumeAfter: time.Second}, nil
}

func (r *feedSplitReader) Position() source.Split {
	r.split.Position = binary.AppendUvarint(nil, uint64(r.at))
	return r.split
}

func (r *feedSplitReader) Watermark() model.Timestamp {
	if len(r.list) == 0 && r.silent {
		return model.MinTimestamp
	}
	if r.at == len(r.list) {
		return r.end()
	}
	if r.hasty {
		latest := model.MinTimestamp
		for _, e := range r.list[:r.at] {
			latest = max(latest, e.at)
		}
		return latest
	}
	first := r.list[r.at].at
	for _, e := range r.list[r.at:] {
		first = min(first, e.at)
	}
	return first
}

func (r *feedSplitReader) Progress() source.Progress {
	return source.Progress{Done: int64(r.at), Total: int64(len(r.list))}
}

func (r *feedSplitReader) Close() error { return nil }

// ledger is a two-phase commit sink. Each prepared batch has a unique number, which makes commits idempotent.
type ledger struct {
	mu        sync.Mutex
	prepared  int
	committed map[string]string
	refusals  int                      // the number of upcoming commits that will fail
	refused   []int                    // the number of prepared batches at each failed commit
	gone      *sink.MissingOutputError // if set, Commit returns this error once refusals is 0
	asked     int                      // how often
}

func (l *ledger) Open(context.Context, sink.Shard) (sink.Writer[string], error) {
	return &entry{ledger: l}, nil
}

func (l *ledger) Commit(_ context.Context, prepared []sink.Committable) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refusals > 0 {
		l.refusals--
		l.refused = append(l.refused, l.prepared)
		return errors.New("the ledger is closed")
	}
	if l.gone != nil {
		l.asked++
		return l.gone
	}
	if l.committed == nil {
		l.committed = map[string]string{}
	}
	for _, c := range prepared {
		number, lines, _ := strings.Cut(string(c.Data), "\n")
		l.committed[number] = lines
	}
	return nil
}

func (l *ledger) Abort(context.Context, []sink.Committable) error { return nil }

// lines returns the committed lines.
func (l *ledger) lines() (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.committed {
		lines = append(lines, strings.Split(c, "\n")...)
	}
	return lines
}

type entry struct {
	*ledger
	written []string
}

func (w *entry) Write(_ context.Context, v *string, _ *model.Meta) error {
	w.written = append(w.written, *v)
	return nil
}

func (w *entry) Prepare(context.Context) ([]byte, error) {
	if len(w.written) == 0 {
		return nil, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.prepared++
	data := fmt.Sprintf("%d\n%s", w.prepared, strings.Join(w.written, "\n"))
	w.written = nil
	return []byte(data), nil
}

func (w *entry) Close() error { return nil }
