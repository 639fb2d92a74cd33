package kafka_test

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/kafka"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// longLists builds a join whose keys have from a few to hundreds of elements. It sums the joined pairs to keep the
// output small.
func longLists(p *model.Pipeline, f *feed) model.PCollection[string] {
	left := transforms.KeyBy(transforms.Read(p, f, model.Name("numbers")), func(n int64) int64 {
		at := n / splits
		return [splits]int64{at % 2, 10 + at%40, 100 + at%400}[n%splits]
	})
	right := transforms.Filter(left, func(kv pair) bool { return kv.Value%7 == 0 })
	within := transforms.Within{Before: 5 * time.Minute, After: 5 * time.Minute}
	pairs := transforms.JoinWithin(left, right, within, func(k, a, b int64) pair { return model.KVOf(k, 1+a*b) }, model.Name("lists"))
	return lines(transforms.CombinePerKey(applyWindowFn(pairs, windowing.Fixed{Size: 30 * time.Second}), transforms.Sum, model.Name("sums")))
}

// hasListsInParts checks that the checkpoint contains lists stored in several parts. The values of
// such entries start with the byte 255.
func (w *kafkaTestEnv) hasListsInParts(dir string) {
	w.t.Helper()
	store, err := checkpoint.Open(vfs.Default, dir, checkpoint.Options{KeyGroups: backend.DefaultKeyGroups, Logger: slog.New(slog.DiscardHandler)})
	w.must(err)
	parted := 0
	entries, failed := store.Scan(nil, nil)
	for _, value := range entries {
		if len(value) > 0 && value[0] == 255 {
			parted++
		}
	}
	w.must(errors.Join(failed(), store.Close()))
	if parted == 0 {
		w.t.Fatal("the checkpoint has no list in parts")
	}
}

func TestAppResumesFromListsThatWereSavedInParts(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it starts many workers in turn")
	w, dir := newKafkaTestEnv(t), t.TempDir()
	w.feed.each = 2000
	w.runs(longLists)
	w.aloneWith(direct.Checkpoints{Dir: dir, Memory: 1 << 15}, 1430, 3)
	w.hasListsInParts(dir)

	restoring := func(r *kafka.Runner) { r.Restore = dir }
	a, b := w.start(restoring), w.start(restoring)
	a.has(groups / 2)
	b.has(groups / 2)
	w.reads(1700)
	a.stop() // b must then restore the lists from the application's changelog
	w.finishAs(longLists, b)
}
