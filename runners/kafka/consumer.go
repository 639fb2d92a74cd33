package kafka

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A consumer is a client that fetches selected partitions of one topic. The selection must not be changed
// concurrently.
type consumer struct {
	client   *kgo.Client
	topic    string
	assigned map[int32]bool
}

// newConsumer returns a consumer with no partitions.
func (r Runner) newConsumer(topic string, opts ...kgo.Opt) (*consumer, error) {
	client, err := r.newClient(append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{}))...)
	if err != nil {
		return nil, err
	}
	return &consumer{client: client, topic: topic, assigned: map[int32]bool{}}, nil
}

func (c *consumer) add(from map[int32]kgo.Offset) {
	for p := range from {
		c.assigned[p] = true
	}
	c.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{c.topic: maps.Clone(from)})
}

func (c *consumer) remove(partitions ...int32) {
	for _, p := range partitions {
		delete(c.assigned, p)
	}
	c.client.RemoveConsumePartitions(map[string][]int32{c.topic: partitions})
}

func (c *consumer) pause(partitions ...int32) {
	c.client.PauseFetchPartitions(map[string][]int32{c.topic: partitions})
}

func (c *consumer) resume(partitions ...int32) {
	c.client.ResumeFetchPartitions(map[string][]int32{c.topic: partitions})
}

// close removes the partitions before closing. The client starts fetching an added partition at its next metadata
// update, even while closing, which is a data race.
func (c *consumer) close() {
	c.remove(slices.Collect(maps.Keys(c.assigned))...)
	c.client.Close()
}

// pollUntil polls until there are records or stop is signaled.
func (c *consumer) pollUntil(ctx context.Context, stop wakeSignal) kgo.Fetches {
	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	defer func() { cancel(); <-watched }()
	return c.client.PollFetches(ctx)
}
