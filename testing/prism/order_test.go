package prism_test

import (
	"context"
	"log"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/runnertest"
	"github.com/millrace/millrace/transforms"
)

// A flattenDelayer stalls every other bundle of a Flatten, as a busy machine may. Prism's log is the only hook for that.
type flattenDelayer struct{ bundles *atomic.Int64 }

func (flattenDelayer) Enabled(context.Context, slog.Level) bool { return true }
func (d flattenDelayer) WithAttrs([]slog.Attr) slog.Handler     { return d }
func (d flattenDelayer) WithGroup(string) slog.Handler          { return d }

func (d flattenDelayer) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "Execute: runner transform" && d.bundles.Add(1)%2 == 0 {
		time.Sleep(200 * time.Millisecond)
	}
	return nil
}

func TestASideInputIsCompleteAlthoughBundlesOvertakeEachOther(t *testing.T) {
	var bundles atomic.Int64
	before := slog.Default()
	slog.SetDefault(slog.New(flattenDelayer{&bundles}))
	t.Cleanup(func() {
		slog.SetDefault(before)
		log.SetOutput(os.Stderr) // SetDefault has redirected it
	})

	const jobs = 6
	var total atomic.Int64
	for range jobs {
		p := new(model.Pipeline)
		factors := transforms.AsMap(transforms.Create(p, model.KVOf("a", 10), model.KVOf("b", 1)))
		products := transforms.MapWith(transforms.Create(p, model.KVOf("a", 2), model.KVOf("b", 3)), factors,
			func(r model.KV[string, int], factors transforms.MapView[string, int]) int {
				factor, _ := factors.Get(r.Key)
				return r.Value * factor
			})
		transforms.ForEach(products, func(n int) { total.Add(int64(n)) })

		job, err := open(t, runnertest.Setup{}).Submit(t.Context(), p)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := job.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	if total.Load() != jobs*23 {
		t.Errorf("the total is %d, want %d", total.Load(), jobs*23)
	}
	if bundles.Load() == 0 {
		t.Error("no bundle was delayed; Prism has changed its log")
	}
}
