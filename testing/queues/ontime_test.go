package queues

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/millrace/millrace/internal/testutil/ontime"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/natsio"
	"github.com/millrace/millrace/model/source"
)

func TestOrderedInputIsNeverLateOnNATS(t *testing.T) {
	ontime.ForEachSeed(t, func(t *testing.T, seed uint64) {
		s := startNATS(t, jetstream.StreamConfig{})
		link := ontime.NewLink(t, natsAddress)
		server := natsio.Server{URL: strings.Replace(natsServer.URL, natsAddress, link.Address, 1)}
		newSource := func() source.Source[message.Message] {
			return natsio.Source(natsio.Options{Server: server, Stream: "S"})
		}
		ontime.Check(t, seed, ontime.Backend{
			Read:      ontime.Reading(newSource, func(m message.Message) int64 { return ontime.Decode(m.Data) }),
			Append:    func(_ int, second int64) { s.publish("s.a", string(ontime.Encode(second))) },
			Obstacles: link.Obstacles(),
		})
	})
}
