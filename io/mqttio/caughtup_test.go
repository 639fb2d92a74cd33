package mqttio_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/state/msglog"
	"github.com/millrace/millrace/internal/state/msglog/locallog"
	"github.com/millrace/millrace/internal/testutil/ontime"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/io/mqttio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

func TestADisconnectedSourceIsNotCaughtUp(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for the timeouts of a connection")
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b := startFakeBroker("a")
	defer b.Close()
	link := ontime.NewLink(t, b.Addr().String())
	src := mqttio.Source(mqttio.Options{Broker: mqttio.Broker{URL: "tcp://" + link.Address}, ClientID: "job", Topics: []string{"a"}})

	log, err := locallog.Open(locallog.Options{FS: vfs.NewMem(), MaxBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler)})
	must(err)
	defer log.Close()
	in, _ := source.As[msglog.Source](src)
	detach, err := in.Attach(t.Context(), log, true)
	must(err)
	defer detach()
	splits, err := src.Splits(t.Context(), 1)
	must(err)
	r, err := src.Open(t.Context(), splits[0])
	must(err)
	defer r.Close()

	caught, _ := source.As[source.CaughtUp](r)
	isCaughtUp := func() bool {
		time.Sleep(10 * time.Millisecond)
		_, err := r.Read(t.Context(), 1, func(*message.Message, model.Timestamp) {})
		must(err)
		_, known := caught.CaughtUp()
		return known
	}
	await := func(want bool) {
		t.Helper()
		for deadline := time.Now().Add(5 * time.Minute); isCaughtUp() != want; {
			if time.Now().After(deadline) {
				t.Fatalf("CaughtUp did not become %v", want)
			}
		}
	}
	await(true)

	reconnect := link.Cut()
	await(false)
	for start := time.Now(); time.Since(start) < 6*time.Second; { // longer than the silence of an empty queue
		if isCaughtUp() {
			t.Error("the source is caught up without a connection")
			break
		}
	}
	reconnect()
	await(true)
}
