package natsio

import (
	"testing"
	"testing/synctest"

	"github.com/nats-io/nats.go"

	"github.com/millrace/millrace/io/internal/logtest"
	"github.com/millrace/millrace/io/internal/readahead"
)

func TestRemovalsBeforeTheFirstReadAreLogged(t *testing.T) {
	log := logtest.Capture(t)
	for first, warning := range map[uint64]string{5: "", 8: "from=5 to=7"} {
		r := reader{stream: new(stream), fetcher: new(fetcher), pos: position{initialLastSequence: 10}}
		r.stream.initialFirstSequence.Store(5)
		for sequence := first; sequence <= 10; sequence++ {
			if !r.advancePosition(t.Context(), delivery{sequence: sequence, msg: new(nats.Msg)}) {
				t.Fatal(r.err)
			}
		}
		log.Want(warning)
	}
}

func TestFewLongMessagesArePrefetched(t *testing.T) {
	const messageBytes, messages = 1 << 20, 100
	synctest.Test(t, func(t *testing.T) {
		f := &fetcher{deliveries: make(chan delivery, prefetchMessages), budget: readahead.NewBudget()}
		m := &nats.Msg{Data: make([]byte, messageBytes)}
		go func() {
			for i := range uint64(messages) {
				f.sendDelivery(t.Context(), delivery{msg: m, sequence: i + 1})
			}
		}()

		r := reader{fetcher: f}
		for i := range uint64(messages) {
			synctest.Wait()
			if n := len(f.deliveries); n > readahead.MaxBytes/messageBytes {
				t.Errorf("%d messages are prefetched", n)
			}
			if d, _ := r.nextDelivery(t.Context(), false); d.sequence != i+1 {
				t.Fatalf("got message %d, want %d", d.sequence, i+1)
			}
		}
	})
}
