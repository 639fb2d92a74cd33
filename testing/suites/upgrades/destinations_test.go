package upgrades

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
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

// wantFailure runs a version twice, and expects an error with the given texts each time.
func (w *world) wantFailure(build func(*model.Pipeline), texts ...string) {
	w.t.Helper()
	for range 2 {
		_, err := w.run(build)
		if err == nil {
			w.t.Fatalf("the job has not failed:\n%s", w.log.String())
		}
		wantText(w.t, err.Error(), texts...)
	}
}

func TestAMovedMirrorOfAFinishedJobAsksForTheOwnership(t *testing.T) {
	for ownership, want := range map[mirror.Ownership][]int64{mirror.Exclusive: {1, 10}, mirror.Shared: {1, 10, 7, 70}} {
		w := newWorld(t)
		w.add("orders", 1, 10)
		w.mustRun(movedTo(w, "old", mirror.Undeclared))

		w.db("new").counts[row{Key: 7, Value: 70}] = 1
		w.ended = true
		wantText(t, w.diff(movedTo(w, "new", mirror.Undeclared)).String(), "its destination has moved")
		w.wantFailure(movedTo(w, "new", mirror.Undeclared), "table new has 1 row that the result lacks", "key 7", "declare its ownership")
		w.db("new").want(1, 10, 7, 70)

		// The ledger describes only that table.
		w.db("third").counts[row{Key: 8, Value: 80}] = 1
		w.wantFailure(movedTo(w, "third", mirror.Exclusive))
		w.db("third").want(8, 80)

		w.mustRun(movedTo(w, "new", ownership))
		w.db("new").want(want...)

		// Once the question is settled, the finished job leaves the rows of its successors alone.
		w.db("new").counts[row{Key: 9, Value: 90}] = 1
		w.mustRun(movedTo(w, "new", mirror.Exclusive))
		w.db("new").want(append(want, 9, 90)...)
	}
}

// An unreadableSink is a tableSink that cannot read its keys, like an upsert topic.
type unreadableSink struct{ tableSink }

func (s unreadableSink) MirrorDestination() *mirror.Destination {
	destination := s.tableSink.MirrorDestination()
	destination.Open = nil
	return destination
}

func toUnreadable(w *world, opts ...model.Option) func(*model.Pipeline) {
	return func(p *model.Pipeline) {
		to := unreadableSink{tableSink{changeSink{w.db("rows")}, "out", "id", mirror.Undeclared}}
		transforms.Write(transforms.Changes(w.table(p, "orders")), sink.Sink[transforms.Change[row]](to), opts...)
	}
}

func TestAnUnreadableDestinationMustBeEmptyOrShared(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	w.db("rows").counts[row{Key: 7, Value: 70}] = 1
	w.wantFailure(toUnreadable(w), "cannot read the keys", "empty it", "transforms.SharedDestination()")
	w.db("rows").want(7, 70)

	w.mustRun(toUnreadable(w, transforms.SharedDestination()))
	w.db("rows").want(1, 10, 7, 70)
}

func TestRowsWrittenBeforeTheFirstCheckpointDoNotStopARestart(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	w.killAfter.Store(1)
	if _, err := w.run(toUnreadable(w)); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	w.killAfter.Store(-1)

	// A sink without transactions would have written this.
	w.db("rows").counts[row{Key: 1, Value: 10}] = 1
	w.mustRun(toUnreadable(w))
}

func TestTheStoredListOfEmptyDestinationsIsRead(t *testing.T) {
	w := newWorld(t)
	w.add("orders", 1, 10)
	w.db("rows").counts[row{Key: 7, Value: 70}] = 1
	w.wantFailure(toUnreadable(w), "empty it")

	const sample = `{"checkpoint":0,"destinations":["table rows"]}`
	if err := os.WriteFile(filepath.Join(w.runner.Checkpoints.Dir, "EMPTY"), []byte(sample), 0o600); err != nil {
		t.Fatal(err)
	}
	w.mustRun(toUnreadable(w))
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
