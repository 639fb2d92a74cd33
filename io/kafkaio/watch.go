package kafkaio

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafkautil"
	"github.com/millrace/millrace/internal/util/ctxlog"
	"github.com/millrace/millrace/internal/util/stalls"
)

// maxTransactionTimeout is the brokers' default limit on the transaction timeouts of producers.
const maxTransactionTimeout = 15 * time.Minute

// watchPartitions runs until the fetcher closes. It keeps the lag current while the readers are paused, and reports
// open transactions that block them.
func (f *fetcher) watchPartitions() {
	watcher := kafkautil.TransactionWatcher{Client: f.client, DefaultTimeout: maxTransactionTimeout}
	registry, logged := stalls.FromContext(f.ctx), false
	if registry != nil {
		defer registry.Set(f, nil)
	}
	tick := time.NewTicker(kafkautil.TransactionCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-f.ctx.Done():
			return
		case <-tick.C:
		}
		if f.pollEndOffsets(); f.readUncommitted {
			continue
		}
		list := watcher.Check(f.ctx, f.drainedPartitions(), time.Now())
		if registry != nil {
			registry.Set(f, list)
			continue
		}
		i := slices.IndexFunc(list, func(s stalls.Stall) bool { return s.Hangs })
		if i >= 0 && !logged {
			ctxlog.FromContext(f.ctx).Warn(list[i].What, "why", list[i].Why, "to do", list[i].ToDo)
		}
		logged = i >= 0
	}
}

// drainedPartitions returns the partitions that have no queued records.
func (f *fetcher) drainedPartitions() (partitions kadm.TopicsSet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for k, q := range f.queues {
		if len(q.batches) == 0 {
			partitions.Add(k.topic, k.partition)
		}
	}
	return partitions
}
