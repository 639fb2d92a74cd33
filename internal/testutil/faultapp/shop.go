package faultapp

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// BuildPipeline constructs the shop's pipeline. A partition stops holding back the watermark after it has been idle for
// idleAfter; zero disables this.
func (w *World) BuildPipeline(p *model.Pipeline, idleAfter time.Duration) {
	watermarks := source.BoundedOutOfOrderness(2 * time.Second).IdleAfter(idleAfter)
	at := func(o Order) model.Timestamp { return model.TimestampOf(o.At) }
	orders := transforms.Read(p, source.WithEventTime[Order](topic{w}, at, watermarks), model.Name("Orders"))
	checked := transforms.Map(orders, func(o Order) model.KV[string, Order] {
		_ = w.blockWhileFaultActive(context.Background(), HangingCode)
		_ = 1_000_000 / o.Cents
		return model.KVOf(o.Customer, o)
	}, model.Name("Check"))

	spent := state.NewValue[int64]("spent")
	known := transforms.DoKeyed(checked, []state.Cell{spent}, func(_ context.Context, e *transforms.Keyed[string, Order], out transforms.Output[Order]) error {
		w.sleepIfFaultActive(HotKey, w.orderInterval/Partitions*8/10)
		spent.Set(e, spent.Get(e)+e.Value.Cents)
		out.Emit(e.Value)
		return nil
	}, model.Name("Customers"))
	scored := transforms.Async(known, transforms.Calls{AtOnce: 16}, func(ctx context.Context, o Order) (Order, error) {
		return o, w.blockWhileFaultActive(ctx, HangingService)
	}, model.Name("RiskScore"))
	transforms.Write(transforms.Reshuffle(scored, model.Name("Spread")), ledger{w}, model.Name("Ledger"))

	amounts := transforms.Map(scored, func(o Order) model.KV[string, int64] { return model.KVOf(o.Shop, o.Cents) }, model.Name("ByShop"))
	windows := transforms.Window(amounts, model.WindowingStrategy{Windows: windowing.Fixed{Size: 10 * time.Second}})
	queries.Publish(transforms.CombinePerKey(windows, transforms.Sum[int64], model.Name("Revenue")), "revenue")
}

type topic struct{ *World }

func (topic) Bounded() bool { return false }

func (topic) Splits(context.Context, int) (list []source.Split, err error) {
	for p := range Partitions {
		list = append(list, source.Split{ID: fmt.Sprint("orders-", p), Position: []byte("0")})
	}
	return list, nil
}

func (t topic) Open(_ context.Context, s source.Split) (source.Reader[Order], error) {
	r := &partition{World: t.World, id: s.ID}
	_, err := fmt.Sscanf(s.ID+" "+string(s.Position), "orders-%d %d", &r.number, &r.nextOffset)
	return r, err
}

type partition struct {
	*World
	id                            string
	number, nextOffset, endOffset int
}

func (r *partition) Read(_ context.Context, limit int, emit func(*Order, model.Timestamp)) (source.Status, error) {
	r.mu.Lock()
	r.produceDueOrders()
	log := r.ordersByPartition[r.number]
	r.mu.Unlock()
	for r.endOffset = len(log); r.nextOffset < r.endOffset && limit > 0; limit-- {
		o := log[r.nextOffset]
		emit(&o, model.NoTimestamp)
		r.nextOffset++
	}
	if r.nextOffset < r.endOffset {
		return source.Status{}, nil
	}
	return source.Status{ResumeAfter: 200 * time.Millisecond}, nil
}

func (r *partition) Position() source.Split {
	return source.Split{ID: r.id, Position: strconv.AppendInt(nil, int64(r.nextOffset), 10)}
}

func (r *partition) Progress() source.Progress {
	return source.Progress{Done: int64(r.nextOffset), Total: int64(max(r.nextOffset, r.endOffset))}
}

func (*partition) Watermark() model.Timestamp { return model.MinTimestamp }
func (*partition) Close() error               { return nil }

type ledger struct{ *World }

// A batch is the committable of a sink writer: the orders that the writer has prepared for commit.
type batch struct {
	Name   string
	Orders []int64
}

func (l ledger) Open(context.Context, sink.Shard) (sink.Writer[Order], error) {
	return &ledgerWriter{World: l.World}, nil
}

func (l ledger) Commit(ctx context.Context, prepared []sink.Committable) error {
	if err := l.blockWhileFaultActive(ctx, HangingSink); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range prepared {
		var b batch
		if err := json.Unmarshal(p.Data, &b); err != nil {
			return err
		}
		if !l.committedBatches[b.Name] {
			l.committedBatches[b.Name] = true
			for _, id := range b.Orders {
				l.commitCounts[id]++
			}
		}
	}
	return nil
}

func (ledger) Abort(context.Context, []sink.Committable) error { return nil }

type ledgerWriter struct {
	*World
	writtenOrderIDs []int64
}

func (w *ledgerWriter) Write(_ context.Context, o *Order, _ *model.Meta) error {
	w.sleepIfFaultActive(SlowSink, 2*w.orderInterval)
	w.writtenOrderIDs = append(w.writtenOrderIDs, o.ID)
	return nil
}

func (w *ledgerWriter) Prepare(context.Context) ([]byte, error) {
	if w.writtenOrderIDs == nil {
		return nil, nil
	}
	b := batch{rand.Text(), w.writtenOrderIDs}
	w.writtenOrderIDs = nil
	return json.Marshal(b)
}

func (*ledgerWriter) Close() error { return nil }
