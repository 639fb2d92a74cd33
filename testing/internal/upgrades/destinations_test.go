package upgrades

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// A tableSink is a changeSink that describes its destination and can read its keys, like sqlio.Mirror. Its own name stays
// the same if its table changes.
type tableSink struct {
	changeSink
	name      string
	key       string
	ownership mirror.Ownership
}

func (s tableSink) Describe() string { return s.name }
func (s tableSink) SinkName() string { return s.name }

func (s tableSink) MirrorDestination() *mirror.Destination {
	return &mirror.Destination{
		Location: "table " + s.database.name, Key: []string{s.key}, Ownership: s.ownership, Row: reflect.TypeFor[row](),
		IsEmpty: func(context.Context) (bool, error) { return len(s.counts) == 0, nil },
		Open:    func(context.Context) (mirror.Reader, error) { return keyReader{s.database}, nil },
	}
}

func (s tableSink) write(table rows) {
	transforms.Write(transforms.Changes(table), sink.Sink[transforms.Change[row]](s), model.Name(s.name))
}

// A keyReader is the mirror.Reader of a database.
type keyReader struct{ *database }

func storedKey(key int64) mirror.Key {
	return mirror.Key{Text: strconv.FormatInt(key, 10), Values: []any{key}}
}

func (r keyReader) Find(_ context.Context, all []any, found func(mirror.Key)) (missing int, err error) {
	stored := map[int64]bool{}
	for _, key := range r.keys() {
		stored[key] = true
	}
	for _, v := range all {
		if key := v.(*row).Key; stored[key] {
			found(storedKey(key))
		} else {
			missing++
		}
	}
	return missing, nil
}

func (r keyReader) Scan(_ context.Context, visit func(mirror.Key)) error {
	for _, key := range r.keys() {
		visit(storedKey(key))
	}
	return nil
}

func (r keyReader) Delete(_ context.Context, keys []mirror.Key) (int64, error) {
	for _, key := range keys {
		maps.DeleteFunc(r.counts, func(stored row, _ int) bool { return stored.Key == key.Values[0] })
	}
	return int64(len(keys)), nil
}

func (keyReader) Close() {}

func movedTo(w *world, table string, ownership mirror.Ownership) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		tableSink{changeSink{w.db(table)}, "out", "id", ownership}.write(w.table(p, "orders"))
	}
}

func TestAMovedMirrorReportsTheRowsThatItsResultLacks(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	w.mustRun(movedTo(w, "old", mirror.Undeclared))

	w.db("new").counts[row{Key: 7, Value: 70}] = 1
	w.ended = true
	wantText(t, w.diff(movedTo(w, "new", mirror.Undeclared)).String(), "its destination has moved")
	report := w.mustRun(movedTo(w, "new", mirror.Undeclared))
	w.db("new").want(1, 10, 7, 70)
	if len(report.Unverified) != 1 {
		t.Fatalf("the report lists %v", report.Unverified)
	}
	wantText(t, report.Unverified[0].Text, "table new has 1 row that the result lacks")
}

// The output of a checkpoint may delete keys, so it must not reach a table that has rows of another writer.
func TestUncommittedOutputDoesNotFollowAMovedMirror(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10, 2, 20)
	w.mustRun(movedTo(w, "old", mirror.Shared))
	w.add("orders", 1, deleted)
	w.killAfter.Store(2) // after the write, at its commit
	if _, err := w.run(movedTo(w, "old", mirror.Shared)); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	w.killAfter.Store(-1)

	w.db("new").counts[row{Key: 1, Value: 99}] = 1
	w.wantRefused(movedTo(w, "new", mirror.Shared), "output for table old that may not be delivered yet", "start once with the former destination")
	w.mustRun(movedTo(w, "old", mirror.Shared))
	w.mustRun(movedTo(w, "new", mirror.Shared))
	w.db("new").want(1, 99, 2, 20)
}
