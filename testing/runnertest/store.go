package runnertest

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// A store is a two-phase sink that keeps a multiset of rows, so that a duplicate or an unmatched retraction shows.
type store struct {
	// rejectedKey, if set, is the key of the rows that a commit rejects.
	rejectedKey string

	mu       sync.Mutex
	counts   map[row]int
	prepared map[string][]change // by the data of the committable; nil once committed
	history  []string            // the rows after each commit that had changes
}

type change struct {
	row   row
	count int
}

func newStore() *store { return &store{counts: map[row]int{}, prepared: map[string][]change{}} }

// write writes c to a new store.
func write(c rows) *store {
	s := newStore()
	writeTo(c, s)
	return s
}

func writeTo(c rows, s sink.Sink[row], opts ...model.Option) { transforms.Write(c, s, opts...) }

// committed returns the sorted rows.
func (s *store) committed() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.format()
}

func (s *store) commits() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history
}

// format requires s.mu.
func (s *store) format() string {
	var words []string
	for r, n := range s.counts {
		for range n {
			words = append(words, formatRow(r))
		}
		for range -n {
			words = append(words, "retracted:"+formatRow(r))
		}
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}

func (*store) Changelog() (sink.Changelog, string) { return sink.Retractions, "" }

func (s *store) Open(context.Context, sink.Shard) (sink.Writer[row], error) {
	return &storeWriter{store: s}, nil
}

func (s *store) Commit(ctx context.Context, prepared []sink.Committable) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var accepted []change
	for _, committable := range prepared {
		for _, c := range s.prepared[string(committable.Data)] {
			if s.rejectedKey == "" || c.row.Key != s.rejectedKey {
				accepted = append(accepted, c)
			} else if err := reject(ctx, c.row); err != nil {
				return err
			}
		}
	}

	for _, c := range accepted {
		s.counts[c.row] += c.count
	}
	s.discard(prepared)
	if len(accepted) > 0 {
		s.history = append(s.history, s.format())
	}
	return nil
}

func reject(ctx context.Context, r row) error {
	quarantine := rejection.QuarantineOf(ctx)
	text := formatRow(r)
	if quarantine.Holds(text) {
		return nil
	}
	return quarantine.Add(rejection.Row{ID: text, Text: text, Reason: errInjected, Effect: rejection.Missing})
}

func (s *store) Abort(_ context.Context, prepared []sink.Committable) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.discard(prepared)
	return nil
}

// discard keeps the map's keys, whose number is the next ID. It requires s.mu.
func (s *store) discard(prepared []sink.Committable) {
	for _, committable := range prepared {
		s.prepared[string(committable.Data)] = nil
	}
}

type storeWriter struct {
	store   *store
	changes []change
}

func (w *storeWriter) Write(_ context.Context, r *row, m *model.Meta) error {
	c := change{*r, 1}
	if m.Pane.Retraction {
		c.count = -1
	}
	w.changes = append(w.changes, c)
	return nil
}

func (w *storeWriter) Prepare(context.Context) ([]byte, error) {
	if w.changes == nil {
		return nil, nil
	}
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	id := strconv.Itoa(len(w.store.prepared))
	w.store.prepared[id] = w.changes
	w.changes = nil
	return []byte(id), nil
}

func (*storeWriter) Close() error { return nil }

// A databaseTable is a store that presents itself like the sink of package sqlio.
type databaseTable struct{ *store }

func (databaseTable) WrittenTable() string { return "rows" }

// An exclusiveMirror is a store without other writers. It is also the [mirror.Reader] of its keys. It declares
// upserts, because only keyed sinks are compared, but supports only one row per key.
type exclusiveMirror struct{ *store }

func (exclusiveMirror) Changelog() (sink.Changelog, string) { return sink.Upserts, "" }
func (exclusiveMirror) AppendKey(dst []byte, r *row) []byte { return append(dst, r.Key...) }

func (m exclusiveMirror) MirrorDestination() *mirror.Destination {
	return &mirror.Destination{
		Location: "table rows", Key: []string{"key"}, Ownership: mirror.Exclusive, Row: reflect.TypeFor[row](),
		IsEmpty: func(context.Context) (bool, error) { return m.committed() == "", nil },
		Open:    func(context.Context) (mirror.Reader, error) { return m, nil },
	}
}

func storedKey(r row) mirror.Key { return mirror.Key{Text: r.Key, Values: []any{r.Key}} }

func (m exclusiveMirror) Find(_ context.Context, wanted []any, found func(mirror.Key)) (missing int, err error) {
	stored := parseRows(m.committed())
	for _, v := range wanted {
		if r := *v.(*row); slices.Contains(stored, r) {
			found(storedKey(r))
		} else {
			missing++
		}
	}
	return missing, nil
}

func (m exclusiveMirror) Scan(_ context.Context, visit func(mirror.Key)) error {
	for _, r := range parseRows(m.committed()) {
		visit(storedKey(r))
	}
	return nil
}

func (m exclusiveMirror) Delete(_ context.Context, keys []mirror.Key) (int64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, key := range keys {
		maps.DeleteFunc(m.counts, func(r row, _ int) bool { return r.Key == key.Text })
	}
	return int64(len(keys)), nil
}

func (exclusiveMirror) Close() {}
