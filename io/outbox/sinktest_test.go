package outbox_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/io/outbox"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/testing/sinktest"
)

// deduplicatedSink is an outbox whose receiver deduplicates by key, so that each element takes effect once.
type deduplicatedSink struct{ sink.Sink[string] }

func TestIdempotentReceiverGetsEachElementOnce(t *testing.T) {
	var letters []string
	for i := range 40 {
		letters = append(letters, fmt.Sprint("letter ", i))
	}
	sinktest.Check(t, letters, func(testing.TB) sinktest.Place[string] {
		var mu sync.Mutex
		received := map[string]string{} // by key
		deliver := func(_ context.Context, key, letter string) error {
			mu.Lock()
			defer mu.Unlock()
			received[key] = letter
			return nil
		}
		return sinktest.Place[string]{
			Sink: func() sink.Sink[string] { return deduplicatedSink{outbox.Sink("mail", deliver)} },
			Read: func() ([]string, error) { return slices.Collect(maps.Values(received)), nil },
		}
	}, sinktest.Zombies())
}
