package mqttio_test

import (
	"testing"

	"github.com/millrace/millrace/io/internal/readahead/readaheadtest"
	"github.com/millrace/millrace/io/mqttio"
)

func TestFewLongMessagesWaitForTheInbox(t *testing.T) {
	b := startFakeBroker("a", readaheadtest.Bodies()...)
	defer b.Close()
	readaheadtest.Check(t, mqttio.Source(mqttio.Options{Broker: mqttio.Broker{URL: b.URL()}, ClientID: "job", Topics: []string{"a"}}))
}
