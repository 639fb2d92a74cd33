package transforms_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// A upsertLogSink is an upsert sink. It logs "tea 3" for a new value, and "tea" for a deleted key.
type upsertLogSink struct {
	mu    sync.Mutex
	log   []string
	dated bool // log deletions with their timestamp in seconds, as in "tea at 10"
}

func (*upsertLogSink) Changelog() (sink.Changelog, string) { return sink.Upserts, "" }

func (*upsertLogSink) AppendKey(dst []byte, kv *model.KV[string, int]) []byte {
	return append(dst, kv.Key...)
}

func (s *upsertLogSink) Open(context.Context, sink.Shard) (sink.Writer[model.KV[string, int]], error) {
	return &upsertLogWriter{dated: s.dated}, nil
}

func (s *upsertLogSink) Commit(_ context.Context, prepared []sink.Committable) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range prepared {
		s.log = append(s.log, strings.Split(string(p.Data), "\n")...)
	}
	return nil
}

func (*upsertLogSink) Abort(context.Context, []sink.Committable) error { return nil }

// take returns the log and clears it.
func (s *upsertLogSink) take() (log []string) {
	log, s.log = s.log, nil
	return log
}

type upsertLogWriter struct {
	lines []string
	dated bool
}

func (w *upsertLogWriter) Write(_ context.Context, kv *model.KV[string, int], m *model.Meta) error {
	line := kv.Key
	if !m.Pane.Retraction {
		line += fmt.Sprint(" ", kv.Value)
	} else if w.dated {
		line += fmt.Sprint(" at ", int64(m.Timestamp/second))
	}
	w.lines = append(w.lines, line)
	return nil
}

func (w *upsertLogWriter) Prepare(context.Context) (data []byte, err error) {
	if len(w.lines) > 0 {
		data = []byte(strings.Join(w.lines, "\n"))
	}
	w.lines = nil
	return data, nil
}

func (*upsertLogWriter) Close() error { return nil }

// The second price replaces the first without a deletion. Then the filter removes tea from the table.
func TestASinkOfUpsertsGetsARetractionOnlyForADeletion(t *testing.T) {
	var p model.Pipeline
	s := streamtest.NewStream[model.KV[string, int]](&p).
		Add(10*second, model.KVOf("tea", 3)).
		Add(20*second, model.KVOf("tea", 4)).
		Add(30*second, model.KVOf("tea", 0)).
		Add(40*second, model.KVOf("tea", 5)).
		End()
	sold := transforms.Filter(transforms.Table(s), func(kv model.KV[string, int]) bool { return kv.Value > 0 })
	var to upsertLogSink
	transforms.Write(sold, &to)
	streamtest.Replay(t, &p, func(t testing.TB) {
		if got, want := to.take(), []string{"tea 3", "tea 4", "tea", "tea 5"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestUpsertHasTheDeletionTime(t *testing.T) {
	var p model.Pipeline
	rows := streamtest.NewStream[upsert](&p).Add(10*second, set("tea", 100)).Add(20*second, deletionOf("tea")).End()
	to := upsertLogSink{dated: true}
	transforms.Write(transforms.UpsertTable(rows, time.Hour), &to)
	streamtest.Replay(t, &p, func(t testing.TB) {
		if got, want := to.take(), []string{"tea 100", "tea at 20"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Each pane of the join contains one row per shop. The next pane replaces all of these rows.
func TestUpsertsOfPanesWithSeveralElements(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	shops, prices := streamtest.Input[model.KV[string, int]](script, "shops"), streamtest.Input[model.KV[string, int]](script, "prices")
	shops.Add(10*second, model.KVOf("tea", 1), model.KVOf("tea", 2))
	prices.Add(20*second, model.KVOf("tea", 3))
	script.Watermark(60 * second)
	prices.Add(30*second, model.KVOf("tea", 4)) // late
	script.End()
	latest := transforms.LatestPerKey(intoPanes(prices.Collection(), model.Retracting))
	open := transforms.Window(shops.Collection(), model.WindowingStrategy{Windows: minutes, Lateness: time.Minute, Panes: model.Retracting})
	perShop := transforms.Join(open, latest, func(_ string, shop, price int) model.KV[string, int] {
		return model.KVOf(fmt.Sprint("shop", shop), price)
	})
	var to upsertLogSink
	transforms.Write(perShop, &to)
	streamtest.Replay(t, &p, func(t testing.TB) {
		got := to.take()
		slices.Sort(got)
		if want := []string{"shop1 3", "shop1 4", "shop2 3", "shop2 4"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Values arrive in any order, and some delete their key. Applying the upserts gives the latest value of each key.
func TestUpsertsMakeTheFinalTable(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	var p model.Pipeline
	s := streamtest.NewStream[model.KV[string, int]](&p)
	times, want := map[string]model.Timestamp{}, map[string]string{}
	for _, i := range rng.Perm(300) {
		kv, at := model.KVOf(fmt.Sprint("k", rng.IntN(9)), rng.IntN(4)), model.Timestamp(i+1)*second
		s = s.Add(at, kv)
		if at < times[kv.Key] {
			continue
		}
		times[kv.Key] = at
		if want[kv.Key] = fmt.Sprint(kv.Value); kv.Value == 0 {
			delete(want, kv.Key)
		}
	}
	var to upsertLogSink
	table := transforms.Table(s.End())
	transforms.Write(transforms.Filter(table, func(kv model.KV[string, int]) bool { return kv.Value > 0 }), &to)
	streamtest.Replay(t, &p, func(t testing.TB) {
		got := map[string]string{}
		for _, line := range to.take() {
			key, value, upsert := strings.Cut(line, " ")
			if got[key] = value; !upsert {
				delete(got, key)
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
