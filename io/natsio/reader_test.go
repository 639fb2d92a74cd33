package natsio

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/millrace/millrace/io/internal/logtest"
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
