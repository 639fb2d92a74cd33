package kafkaio_test

import (
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/abandoned"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model/sink"
)

func TestAbandonedTransactionsAreAbortedWhileOthersAreWritten(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		opts := kafkaio.WriteOptions{Cluster: c.Cluster, Topic: topic, Transactions: topic}
		killed := &process{t: t, Sink: kafkaio.Sink(opts)}
		var err error
		killed.w, err = killed.Open(ctx, sink.Shard{Index: 7, Of: 8, Owner: owner})
		if err != nil {
			t.Fatal(err)
		}
		killed.write("in the checkpoint")
		restored := killed.prepare()
		killed.write("after the checkpoint")
		killed.prepare()

		next := start(t, opts)
		recovering := next.Sink.(abandoned.Sink)
		if others, err := recovering.ListUncommitted(ctx, "fedcba9876543210"); len(others) > 0 || err != nil {
			t.Fatalf("another owner has the transactions %v, %v", others, err)
		}
		listed, err := recovering.ListUncommitted(ctx, owner)
		if len(listed) != 2 || listed[0].Shard.Index != 7 {
			t.Fatalf("got %v, %v; want two transactions of shard 7", listed, err)
		}
		next.write("new")
		prepared := next.prepare()
		if err := recovering.AbortExcept(ctx, listed, restored); err != nil {
			t.Fatal(err)
		}
		next.commit(append(restored, prepared...))

		// A list may arrive after its committed transactions have left the state.
		if err := recovering.AbortExcept(ctx, listed, nil); err != nil {
			t.Fatal(err)
		}
		c.want(t, topic, "after the recovery", "in the checkpoint", "new")
	})
}
