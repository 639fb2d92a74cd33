package transforms_test

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/io/mirrorsink"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

type priceChange = transforms.Change[model.KV[string, int]]

// A PriceList is a mirror that keeps its rows in a map. For brevity, it is its own writer, and has no transactions.
type PriceList struct {
	mirrorsink.Declaration
	Cents map[string]int
}

func (l *PriceList) Open(context.Context, sink.Shard) (sink.Writer[priceChange], error) {
	return l, nil
}

func (l *PriceList) Write(_ context.Context, c *priceChange, _ *model.Meta) error {
	delete(l.Cents, c.Old.Key)
	if c.Kind != transforms.Delete {
		l.Cents[c.New.Key] = c.New.Value
	}
	return nil
}

func (*PriceList) Shards() int                                      { return 1 }
func (*PriceList) Prepare(context.Context) ([]byte, error)          { return nil, nil }
func (*PriceList) Close() error                                     { return nil }
func (*PriceList) Commit(context.Context, []sink.Committable) error { return nil }
func (*PriceList) Abort(context.Context, []sink.Committable) error  { return nil }

func ExampleSharedDestination() {
	list := &PriceList{Cents: map[string]int{"jam": 300}} // the row of another writer
	list.Declaration = mirrorsink.Declare("the price list", []string{"product"}, func(context.Context) (bool, error) {
		return len(list.Cents) == 0, nil
	})
	run := func(opts ...model.Option) error {
		var p model.Pipeline
		prices := transforms.Table(transforms.Create(&p, model.KVOf("tea", 250)))
		transforms.Write(transforms.Changes(prices), list, opts...)
		return direct.Run(context.Background(), &p)
	}

	fmt.Println("stops without the option:", run() != nil)
	fmt.Println(run(transforms.SharedDestination()), list.Cents)
	// Output:
	// stops without the option: true
	// <nil> map[jam:300 tea:250]
}
