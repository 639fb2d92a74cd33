package kafkaio_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// The topic of product names is complete and idle before the sales begin.
func TestATopicIsReadBeforeItIsLookedUp(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		const products, partitions = 50_000, 3
		names, sales := c.topic(t, partitions), c.topic(t, 1)
		for p := range int32(partitions) {
			var list []string
			for i := int(p); i < products; i += partitions {
				list = append(list, fmt.Sprint(i))
			}
			c.put(t, names, p, list...)
		}
		var sold []string
		for i := range 100 {
			sold = append(sold, fmt.Sprint(products-1-i))
		}
		c.put(t, sales, 0, sold...)

		var p model.Pipeline
		read := func(topic string) model.PCollection[string] {
			records := transforms.Read(&p, kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.Earliest()}), model.Name("read "+topic))
			return transforms.Map(records, func(r kafkaio.Record) string { return string(r.Value) })
		}
		rows := transforms.Map(read(names), func(product string) model.KV[string, *string] { return model.KVOf(product, &product) })
		stop := make(chan struct{})
		found, all := 0, 0
		named := transforms.MapWith(read(sales), transforms.AsMap(transforms.UpsertTable(rows, time.Hour)), func(product string, names transforms.MapView[string, string]) bool {
			_, ok := names.Get(product)
			return ok
		})
		transforms.ForEachElement(named, func(_ context.Context, e model.Element[bool]) error {
			if e.Value {
				found++
			}
			if all++; all == len(sold) {
				close(stop)
			}
			return nil
		})
		if _, err := (direct.Runner{Parallelism: 1, Stop: stop}).Run(t.Context(), &p); !errors.Is(err, runners.ErrStopped) {
			t.Fatal(err)
		}
		if found != len(sold) {
			t.Errorf("%d of %d sales found their name", found, len(sold))
		}
	})
}
